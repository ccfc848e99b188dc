// OpenSslCall: keeps fork() from copying one of OpenSSL's locks while another thread holds it.
#pragma once

namespace shoal::rpc_internal {

// OpenSSL 3 has global locks and no fork handlers, so a child would wait for such a lock for ever. Each use of OpenSSL
// that may lock has one of these on its stack, and fork() waits until none is left. They may nest, but must not last
// over a wait or a line of the log. Any thread.
class OpenSslCall {
 public:
  OpenSslCall();
  ~OpenSslCall();
  OpenSslCall(const OpenSslCall&) = delete;
  OpenSslCall& operator=(const OpenSslCall&) = delete;
};

}  // namespace shoal::rpc_internal

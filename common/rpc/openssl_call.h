// OpenSslCall: keeps fork() from copying one of OpenSSL's locks while another thread holds it.
#pragma once

namespace shoal::rpc_internal {

// A scope guard that holds off fork(). OpenSSL 3 has global locks and no fork handlers, so a child could wait forever
// for a lock that another thread held at the fork. Put a guard on the stack around each OpenSSL call that may lock;
// fork() waits until none is left. Guards may nest, but don't block or log while holding one. Any thread.
class OpenSslCall {
 public:
  OpenSslCall();
  ~OpenSslCall();
  OpenSslCall(const OpenSslCall&) = delete;
  OpenSslCall& operator=(const OpenSslCall&) = delete;
};

}  // namespace shoal::rpc_internal

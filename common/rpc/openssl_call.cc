#include "common/rpc/openssl_call.h"

#include <openssl/crypto.h>
#include <pthread.h>

#include <atomic>
#include <chrono>
#include <mutex>
#include <thread>

#include "common/base/buffer.h"

namespace shoal::rpc_internal {
namespace {

// A read-write lock that a child can release, unlike one of pthreads.
class ForkGate {
 public:
  void Enter() {
    if (depth_++ > 0) return;
    ++inside_;
    if (!closed_) return;
    --inside_;
    const std::lock_guard after_the_fork(forking_);
    ++inside_;
  }
  void Leave() {
    if (--depth_ == 0) --inside_;
  }
  void Close() {
    forking_.lock();
    closed_ = true;
    while (inside_ > 0) std::this_thread::sleep_for(std::chrono::microseconds(50));
  }
  void Open() {
    closed_ = false;
    forking_.unlock();
  }
  void OpenInChild() {
    inside_ = 0;  // a thread may have been about to turn back
    Open();
  }

 private:
  static inline thread_local int depth_ = 0;
  std::atomic<int> inside_{0};  // threads
  std::atomic<bool> closed_{false};
  std::mutex forking_;
};

constinit ForkGate fork_gate;

// Calls take buffers, so they must end before the pool is locked for the fork. Later handlers run first.
[[maybe_unused]] const int kForkHandlers = [] {
  (void)Buffer::Allocate(64 << 10);  // registers the pool's
  return pthread_atfork([] { fork_gate.Close(); }, [] { fork_gate.Open(); }, [] { fork_gate.OpenInChild(); });
}();

// Otherwise OpenSSL frees a thread's state a little later, under its locks.
struct OpenSslThread {
  ~OpenSslThread() {
    fork_gate.Enter();
    OPENSSL_thread_stop();
    fork_gate.Leave();
  }
};

}  // namespace

OpenSslCall::OpenSslCall() {
  thread_local const OpenSslThread thread;
  fork_gate.Enter();
}

OpenSslCall::~OpenSslCall() { fork_gate.Leave(); }

}  // namespace shoal::rpc_internal

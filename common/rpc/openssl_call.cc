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

// A read-write lock: OpenSSL calls share it (Enter), and fork() takes it exclusively (Close). Unlike a pthread rwlock,
// it can be released in the child.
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
    inside_ = 0;  // a parent's thread may have been in Enter, about to undo its increment
    Open();
  }

 private:
  static inline thread_local int depth_ = 0;
  std::atomic<int> inside_{0};  // number of threads that hold the lock shared
  std::atomic<bool> closed_{false};
  std::mutex forking_;
};

constinit ForkGate fork_gate;

// OpenSSL calls allocate Buffers, so fork() must wait for those calls before it locks the buffer pool. Prepare handlers
// run in reverse order of registration, so register ours after the pool's.
[[maybe_unused]] const int kForkHandlers = [] {
  (void)Buffer::Allocate(64 << 10);  // makes the buffer pool register its fork handlers
  return pthread_atfork([] { fork_gate.Close(); }, [] { fork_gate.Open(); }, [] { fork_gate.OpenInChild(); });
}();

// Frees a thread's OpenSSL state at thread exit while fork() is held off. Otherwise OpenSSL would free it a little
// later, taking its locks unguarded.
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

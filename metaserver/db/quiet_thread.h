// QuietThread: a low-priority thread for background work.
#pragma once

#include <functional>
#include <thread>

#include "common/base/event_loop.h"
#include "common/base/mutex.h"

namespace shoal::meta {

// Permanently lowers the calling thread's priority, so that its background work does not slow requests.
void LowerThreadPriority();

// A low-priority thread whose sleeps Stop can interrupt. Call Start and Stop on a thread without an event loop, and the
// other methods on the thread itself.
class QuietThread {
 public:
  ~QuietThread() { Stop(); }
  void Start(std::function<void()> run);
  // Tells the thread to stop, and joins it.
  void Stop();

  bool stopping() const;
  // Sleeps for `duration`. Returns false, without sleeping further, once Stop has been called.
  bool Rest(Duration duration);

 private:
  mutable Mutex mutex_;
  CondVar wake_;
  bool stop_ SHOAL_GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

}  // namespace shoal::meta

// QuietThread: for work that nobody waits for.
#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>

#include "common/base/event_loop.h"

namespace shoal::meta {

// Of the calling thread, for good: for background work beside requests.
void LowerThreadPriority();

// A thread with low priority, which can be told to end while it rests. Start and Stop are called on plain threads, all
// else on the thread itself. Owner: whose work it does.
class QuietThread {
 public:
  ~QuietThread() { Stop(); }
  void Start(std::function<void()> run);
  // Tells it to end, and waits for that.
  void Stop();

  bool stopping() const;
  // False: it shall end.
  bool Rest(Duration duration);

 private:
  mutable std::mutex mutex_;  // guards stop_
  std::condition_variable wake_;
  bool stop_ = false;
  std::thread thread_;
};

}  // namespace shoal::meta

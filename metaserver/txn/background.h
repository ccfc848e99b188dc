// Background: the tasks and the timer of a group of parts.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <utility>

#include "common/base/event_loop.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

// Parts that stop together share one. It calls `tick` ten times a second from Start until it is destroyed, also after
// Stop: requests of the driver may still be waiting then. Namespace thread.
class Background {
 public:
  Background(EventLoop& loop, const Driver& driver, std::function<void()> tick)
      : loop_(loop), driver_(driver), tick_(std::move(tick)), changed_(loop), tasks_(loop) {}
  ~Background() { *alive_ = false; }

  void Start() { Arm(); }
  // The first half of Stop, for who must not wait yet.
  void Interrupt() {
    stopped_ = true;
    Changed();
  }
  // Returns when all spawned tasks have ended. They must do so soon after `stopping` has become true.
  Task<void> Stop();
  bool stopped() const { return stopped_; }  // Interrupt or Stop was called
  bool stopping() const { return stopped_ || driver_.stopping(); }
  // `stopped` for the threads that work for the tasks, as in DbReader::stop.
  const std::atomic<bool>& stop_flag() const { return stopped_; }

  void Spawn(Task<void> task) { tasks_.Spawn(std::move(task)); }
  // Runs `callback` off the caller's stack, unless this is destroyed first.
  template <typename F>
  void Post(F callback) {
    loop_.Post([alive = alive_, callback] {
      if (*alive) callback();
    });
  }

  // Resumes after the next Changed, or the next tick at the latest. The caller checks its own condition again.
  auto WaitForChange() { return changed_.Wait(); }
  void Changed() { changed_.WakeAll(); }

  EventLoop& loop() const { return loop_; }
  // False once this is destroyed: for callbacks that others keep.
  std::shared_ptr<const bool> alive() const { return alive_; }

 private:
  void Arm();

  EventLoop& loop_;
  const Driver& driver_;
  const std::function<void()> tick_;
  WaitList changed_;
  TaskGroup tasks_;
  std::atomic<bool> stopped_{false};
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  std::unique_ptr<EventLoop::Timer> timer_;
};

}  // namespace shoal::meta

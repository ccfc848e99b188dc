// Background: runs the background tasks and the periodic timer of a group of metaserver components.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <utility>

#include "common/base/event_loop.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

// A group of background tasks and a periodic timer, shared by components that stop together. Calls `tick` ten times a
// second from Start until destruction, except while Stop runs. Ticks resume after Stop, because a waiting request may
// need a tick to wake up. Namespace thread.
class Background {
 public:
  Background(EventLoop& loop, const Driver& driver, std::function<void()> tick)
      : loop_(loop), driver_(driver), tick_(std::move(tick)), changed_(loop), tasks_(loop) {}
  ~Background() { *alive_ = false; }

  void Start() { Arm(); }
  // Tells the tasks to stop, like Stop, but does not wait for them.
  void Interrupt() {
    stopped_ = true;
    Changed();
  }
  // Tells the spawned tasks to stop, and waits for them. Each must end soon after stopping() becomes true.
  Task<void> Stop();
  bool stopped() const { return stopped_; }  // Interrupt or Stop was called
  bool stopping() const { return stopped_ || driver_.stopping(); }
  // Returns the flag behind stopped(), for worker threads to poll (as DbReader::stop).
  const std::atomic<bool>& stop_flag() const { return stopped_; }

  void Spawn(Task<void> task) { tasks_.Spawn(std::move(task)); }
  // Runs `callback` later from the event loop, unless this object is destroyed first.
  template <typename F>
  void Post(F callback) {
    loop_.Post([alive = alive_, callback] {
      if (*alive) callback();
    });
  }

  // Suspends the caller until Changed is called, or at most until the next timer tick. The caller must then recheck the
  // condition that it waits for.
  auto WaitForChange() { return changed_.Wait(); }
  void Changed() { changed_.WakeAll(); }

  EventLoop& loop() const { return loop_; }
  // Returns a flag that turns false when this object is destroyed, for callbacks that may outlive it.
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

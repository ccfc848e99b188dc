// SyncHook: makes sync(2) wait until a mount's changes are durable.
#pragma once

#include <memory>

#include "client/engine.h"
#include "common/base/event_loop.h"
#include "fuse/kernel/sync_device.h"

namespace shoal::fuse {

// The device is made at the first change, and is dirty only from a change to the next sync. So sync(2) does not depend
// on an idle mount. Owner: MountFs; on the loop. No errors: they are logged, as sync(2) can't return any.
class SyncHook {
 public:
  static constexpr Duration kSyncTimeout = 30s;  // with a cluster that makes no progress

  SyncHook(EventLoop& loop, client::Engine& engine, std::string mountpoint)
      : loop_(loop), engine_(engine), mountpoint_(std::move(mountpoint)), tasks_(loop) {}

  // Before the answer to a request that has changed something.
  void Changed() {
    if (!armed_) Arm();
  }
  // Whether a sync(2) waits, which the end of this process would let go.
  bool IsSyncing() const { return syncing_; }
  Task<void> Join() { return tasks_.Join(); }  // after the engine's Stop
  // For a process that exits without destructors.
  void End() { device_.reset(); }

 private:
  void Arm();
  void DoWithout(const Error& why);
  Task<void> Sync();

  EventLoop& loop_;
  client::Engine& engine_;
  const std::string mountpoint_;
  std::unique_ptr<SyncDevice> device_;
  bool armed_ = false;  // also while there is no device
  std::unique_ptr<EventLoop::Timer> again_;
  bool failing_ = false;
  bool syncing_ = false;  // the device has one write at a time
  TaskGroup tasks_;
};

}  // namespace shoal::fuse

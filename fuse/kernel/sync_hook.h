// SyncHook: makes sync(2) wait until a mount's changes are durable.
#pragma once

#include <memory>

#include "client/engine.h"
#include "common/base/event_loop.h"
#include "fuse/kernel/sync_device.h"

namespace shoal::fuse {

// Syncs the mount when sync(2) writes the dirty page of a helper block device (SyncDevice). The device is created at
// the mount's first change, and only if the mount is root's. It is dirty only while there are changes to sync, so
// sync(2) does not wait for a mount that has none. Errors are logged, as sync(2) can't return any. Owner: MountFs; on
// the loop.
class SyncHook {
 public:
  static constexpr Duration kSyncTimeout = 30s;  // how long a sync waits for a cluster that makes no progress

  SyncHook(EventLoop& loop, client::Engine& engine, std::string mountpoint)
      : loop_(loop), engine_(engine), mountpoint_(std::move(mountpoint)), tasks_(loop) {}

  // Makes the next sync(2) wait for this mount. Call it before answering a request that has changed something.
  void Changed() {
    if (!armed_) Arm();
  }
  // Returns whether a sync(2) is waiting for this mount. If the process exited now, that call would return too early.
  bool IsSyncing() const { return syncing_; }
  Task<void> Join() { return tasks_.Join(); }  // call after the engine's Stop
  // Removes the helper block device. For a process that exits without running destructors.
  void End() { device_.reset(); }

 private:
  void Arm();
  void DoWithout(const Error& why);
  Task<void> Sync();

  EventLoop& loop_;
  client::Engine& engine_;
  const std::string mountpoint_;
  std::unique_ptr<SyncDevice> device_;
  bool armed_ = false;  // Changed need not dirty the device: it is dirty already, or that failed recently
  std::unique_ptr<EventLoop::Timer> again_;
  bool failing_ = false;
  bool syncing_ = false;  // a sync(2) is waiting for the mount; the device has one write in flight at a time
  TaskGroup tasks_;
};

}  // namespace shoal::fuse

// SyncHook: makes sync(2) and syncfs(2) wait until a mount's changes are durable.
#pragma once

#include <memory>

#include "client/engine.h"
#include "common/base/event_loop.h"
#include "fuse/kernel/sync_device.h"

namespace shoal::fuse {

// Syncs the mount when the kernel writes the dirty page of a helper block device (SyncDevice). The device is dirty only
// while there are changes to sync, so sync(2) does not wait for a mount that has none. Errors are logged, as sync(2)
// can't return any.
//
// If the file system is mounted on the device, syncfs(2) waits too, and fails if the sync does or a change was lost.
// Any other mount of root's creates a device at its first change. Owner: MountFs; on the loop.
class SyncHook {
 public:
  static constexpr Duration kSyncTimeout = 30s;  // how long a sync waits for a cluster that makes no progress

  SyncHook(EventLoop& loop, client::Engine& engine, std::string mountpoint)
      : loop_(loop), engine_(engine), mountpoint_(std::move(mountpoint)), tasks_(loop) {}

  // Call before the first change, if the file system is mounted on `device`.
  void MountedOn(std::unique_ptr<SyncDevice> device);
  // Call when the kernel has ended the FUSE connection. The unmount waits for the device, so this lets it go on. A
  // later sync(2) still waits for the last flush.
  void Unmounted();
  // Makes the next sync(2) wait for this mount. Call it before answering a request that has changed something.
  void Changed() {
    if (!armed_) Arm();
  }
  // Returns whether a sync(2) is waiting for this mount. If the process exited now, that call would return too early.
  bool IsSyncing() const { return syncing_; }
  Task<void> Join() { return tasks_.Join(); }  // call after the engine's Stop
  // Removes the helper block device, unless the next worker adopts it. For a process that exits without destructors.
  void End() {
    if (device_ && device_ != mounted_) device_->Release();
  }

 private:
  void Arm();
  void DoWithout(const Error& why);
  void Use(std::shared_ptr<SyncDevice> device);
  Task<void> Sync(std::shared_ptr<SyncDevice> device);

  EventLoop& loop_;
  client::Engine& engine_;
  const std::string mountpoint_;
  std::shared_ptr<SyncDevice> device_;   // the one that changes make dirty
  std::shared_ptr<SyncDevice> mounted_;  // the one that the file system is or was mounted on, or null
  uint64_t losses_told_ = 0;             // the value of Engine::losses at the last sync
  bool armed_ = false;  // Changed need not dirty the device: it is dirty already, or that failed recently
  std::unique_ptr<EventLoop::Timer> again_;
  bool failing_ = false;
  bool syncing_ = false;  // a sync(2) is waiting for the mount; the device has one write in flight at a time
  TaskGroup tasks_;
};

}  // namespace shoal::fuse

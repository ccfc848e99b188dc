#include "fuse/kernel/sync_hook.h"

#include <fmt/format.h>
#include <unistd.h>

#include "common/base/log.h"
#include "fuse/mounting/loss_notes.h"

namespace shoal::fuse {

void SyncHook::Use(std::shared_ptr<SyncDevice> device) {
  device_ = std::move(device);
  loop_.WatchReadable(device_->fd(), [this, watched = std::weak_ptr(device_)] {
    const std::shared_ptr<SyncDevice> writing = watched.lock();
    const SyncDevice::Write write = writing ? writing->TakeWrite() : SyncDevice::Write::kNone;
    if (write == SyncDevice::Write::kOwn) armed_ = false;
    if (write != SyncDevice::Write::kNone) tasks_.Spawn(Sync(writing));
  });
}

void SyncHook::MountedOn(std::unique_ptr<SyncDevice> device) {
  mounted_ = std::move(device);
  Use(mounted_);
}

void SyncHook::Unmounted() {
  if (!mounted_ || device_ != mounted_) return;
  device_ = nullptr;
  armed_ = false;
  if (engine_.HasUnsynced()) Arm();
  mounted_->Release();
}

void SyncHook::Arm() {
  armed_ = true;
  if (!device_) {
    auto made = geteuid() == 0 ? SyncDevice::Make() : Fail(ErrorCode::kNotPermitted, "the mount is not root's");
    if (!made) return DoWithout(made.error());
    Use(std::move(*made));
  }
  if (const Status dirty = device_->Dirty(); !dirty) DoWithout(dirty.error());
}

void SyncHook::DoWithout(const Error& why) {
  if (!again_) LogInfo("sync(2) does not wait for this mount, so use 'shoal sync': {}", why.message);
  again_ = loop_.RunAfter(kSyncTimeout, [this] { armed_ = false; });  // try again later, as the cause may be temporary
}

Task<void> SyncHook::Sync(std::shared_ptr<SyncDevice> device) {
  syncing_ = true;
  const Status synced = co_await engine_.SyncOwn(kSyncTimeout);
  syncing_ = false;
  if (!synced && synced.error().code != ErrorCode::kCancelled && !failing_)
    AlertAdministrator(fmt::format("{} could not be synced: {}", mountpoint_, ToString(synced.error())));
  const uint64_t losses = engine_.losses();
  // The writeback that failed during an outage has lost nothing, so the next syncfs(2) need not hear of it.
  if (synced && failing_ && losses == 0) device->ForgetFailures();
  failing_ = !synced;
  if (!synced && engine_.HasUnsynced()) Changed();
  const bool whole = std::exchange(losses_told_, losses) == losses && synced;
  device->EndWrite(whole || device != mounted_);
}

}  // namespace shoal::fuse

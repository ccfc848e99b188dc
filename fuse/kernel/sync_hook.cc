#include "fuse/kernel/sync_hook.h"

#include <fmt/format.h>
#include <unistd.h>

#include "common/base/log.h"
#include "fuse/mounting/loss_notes.h"

namespace shoal::fuse {

void SyncHook::Arm() {
  armed_ = true;
  if (!device_) {
    auto made = geteuid() == 0 ? SyncDevice::Make() : Fail(ErrorCode::kNotPermitted, "the mount is not root's");
    if (!made) return DoWithout(made.error());
    device_ = std::move(*made);
    loop_.WatchReadable(device_->fd(), [this] {
      if (device_ && device_->TakeWrite()) tasks_.Spawn(Sync());
    });
  }
  if (const Status dirty = device_->Dirty(); !dirty) DoWithout(dirty.error());
}

void SyncHook::DoWithout(const Error& why) {
  if (!again_) LogInfo("sync(2) does not wait for this mount, so use 'shoal sync': {}", why.message);
  again_ = loop_.RunAfter(kSyncTimeout, [this] { armed_ = false; });  // try again later, as the cause may be temporary
}

Task<void> SyncHook::Sync() {
  armed_ = false;
  syncing_ = true;
  const Status synced = co_await engine_.SyncOwn(kSyncTimeout);
  syncing_ = false;
  if (!synced && synced.error().code != ErrorCode::kCancelled && !failing_)
    AlertAdministrator(fmt::format("{} could not be synced: {}", mountpoint_, ToString(synced.error())));
  failing_ = !synced;
  if (!synced && engine_.HasUnsynced()) Changed();
  if (device_) device_->EndWrite();
}

}  // namespace shoal::fuse

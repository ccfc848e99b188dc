// SyncDevice: a block device for which sync(2) waits.
#pragma once

#include <array>
#include <memory>
#include <utility>

#include "common/base/result.h"
#include "common/os/descriptor.h"

namespace shoal::fuse {

// A small loop device that lets a mount delay sync(2). sync(2) tells a FUSE file system nothing, but on every kernel it
// writes the dirty pages of block devices and waits for them (sync_bdevs() in Linux's block/bdev.c). The device's
// backing file is a FUSE file system that is mounted nowhere and served by this object, so the owner decides when a
// write completes. The device disappears with this object or the process.
class SyncDevice {
 public:
  // Needs CAP_SYS_ADMIN and /dev/loop-control.
  static Result<std::unique_ptr<SyncDevice>> Make();
  SyncDevice(Descriptor here, Descriptor there) : here_(std::move(here)), there_(std::move(there)) {}
  ~SyncDevice();
  SyncDevice(const SyncDevice&) = delete;
  SyncDevice& operator=(const SyncDevice&) = delete;

  // Dirties a page of the device, which the next sync(2) or periodic writeback will write. Call it again only after
  // TakeWrite has returned true.
  Status Dirty();
  // fd() becomes readable when the kernel has begun to write to the device. TakeWrite returns whether it has, without
  // blocking; that write then stays pending until EndWrite.
  int fd() const { return here_.get(); }
  bool TakeWrite();
  void EndWrite();

 private:
  Descriptor here_, there_;  // a socket pair; the thread that serves the file has its own copy of `there_`
  Descriptor device_;
  // Two mapped pages of the device. Dirty() alternates between them, because it would block on a page under writeback.
  // They are locked in memory, because an evicted page would have to be read first, and that read would queue behind
  // the pending write.
  std::array<void*, 2> pages_{};
  size_t turn_ = 0;
};

}  // namespace shoal::fuse

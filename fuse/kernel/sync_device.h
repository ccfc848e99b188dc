// SyncDevice: a block device for which sync(2) waits.
#pragma once

#include <array>
#include <memory>
#include <utility>

#include "common/base/result.h"
#include "common/os/descriptor.h"

namespace shoal::fuse {

// sync(2) tells a FUSE file system nothing, but on every kernel it writes the dirty pages of block devices and waits
// for them (sync_bdevs() in Linux's block/bdev.c). This is a small loop device. Its file is a FUSE file system
// that is mounted nowhere, so the owner decides when a write ends. The device goes with this object, or with the
// process.
class SyncDevice {
 public:
  // Needs CAP_SYS_ADMIN and /dev/loop-control.
  static Result<std::unique_ptr<SyncDevice>> Make();
  SyncDevice(Descriptor here, Descriptor there) : here_(std::move(here)), there_(std::move(there)) {}
  ~SyncDevice();
  SyncDevice(const SyncDevice&) = delete;
  SyncDevice& operator=(const SyncDevice&) = delete;

  // The next sync(2) writes a page, and so does the kernel's periodic writeback. Call it again only after TakeWrite.
  Status Dirty();
  // It is readable when a write has begun. TakeWrite does not block; each write that it gives lasts until EndWrite.
  int fd() const { return here_.get(); }
  bool TakeWrite();
  void EndWrite();

 private:
  Descriptor here_, there_;  // a socket pair; the thread that serves the file has its own copy of `there_`
  Descriptor device_;
  // Dirty takes two pages in turn, as it would wait for one that is being written. They are locked in memory, as it
  // would also wait for one that somebody is reading, behind that write.
  std::array<void*, 2> pages_{};
  size_t turn_ = 0;
};

}  // namespace shoal::fuse

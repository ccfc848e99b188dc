// SyncDevice: a block device for which sync(2) and syncfs(2) wait.
#pragma once

#include <array>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "common/base/result.h"
#include "common/os/descriptor.h"

namespace shoal::fuse {

// A small loop device that lets a mount delay sync(2). sync(2) tells a FUSE file system nothing, but on every kernel it
// writes the dirty pages of block devices and waits for them (sync_bdevs() in Linux's block/bdev.c). syncfs(2) does the
// same for the device that a file system is mounted on (sync_filesystem() in fs/sync.c). The device's backing file is a
// FUSE file system that is mounted nowhere and served by this object, so the owner decides when a write completes.
//
// The device disappears with this object or the process, unless another process has its `kept` descriptors. Writes
// then wait until a process adopts those.
class SyncDevice {
 public:
  static constexpr size_t kKeptFds = 4;

  // Needs CAP_SYS_ADMIN and /dev/loop-control. Adds kKeptFds descriptors to `kept`, if that is not null. The caller
  // must pass them on and close them: a process that is killed while it has both those and this object could hang.
  static Result<std::unique_ptr<SyncDevice>> Make(std::vector<Descriptor>* kept = nullptr);
  // Takes over the device of a process that has ended, including a write that it had not completed.
  static Result<std::unique_ptr<SyncDevice>> Adopt(std::span<Descriptor> kept);
  SyncDevice() = default;
  ~SyncDevice() { Release(); }
  SyncDevice(const SyncDevice&) = delete;
  SyncDevice& operator=(const SyncDevice&) = delete;

  std::string number() const;  // "MAJOR:MINOR"

  // Dirties a page of the device, which the next sync or periodic writeback will write. Call it again only after
  // TakeWrite has returned kOwn.
  Status Dirty();
  // fd() becomes readable when the kernel has begun to write to the device. TakeWrite returns without blocking whether
  // it has, and who dirtied the page. That write then stays pending until EndWrite.
  enum class Write { kNone, kOwn, kInherited };
  int fd() const { return here_.get(); }
  Write TakeWrite();
  // Completes the pending write. If it has not `succeeded`, the waiting syncfs(2) fails, or else the next one.
  void EndWrite(bool succeeded);
  // Makes syncfs(2) forget the writes that have failed.
  void ForgetFailures();
  // Lets all writes succeed without waiting from now on, and closes the device. fd() stays open.
  void Release();

 private:
  struct Shared;
  static void Serve(Shared& shared);
  Status Start(const Descriptor& fuse, const Descriptor& memory);

  Descriptor here_, there_;  // a socket pair; the thread that serves the file has its own copy of `there_`
  Descriptor device_;
  // The last thread to leave a mount namespace unmounts its file systems, before its descriptors are closed (do_exit()
  // in Linux's kernel/exit.c). For a fuseblk mount, it would wait for an answer through its own /dev/fuse, for ever. So
  // each descriptor table that has a /dev/fuse also holds the namespace, which then ends after those are closed.
  Descriptor namespace_;
  std::shared_ptr<Shared> shared_;
  // Dirty() alternates between two pages, because it would block on a page under writeback. For the same reason, each
  // process that adopts the device takes another pair.
  uint8_t first_page_ = 0;
  size_t turn_ = 0;
  // The two pages are mapped and locked in memory. If somebody else read an evicted page, that read would queue behind
  // the pending write, and Dirty() would wait for it.
  std::array<void*, 2> locked_{};
};

}  // namespace shoal::fuse

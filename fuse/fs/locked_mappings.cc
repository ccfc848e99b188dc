#include "fuse/fs/locked_mappings.h"

#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <memory>
#include <utility>

#include "client/state/inode_state.h"
#include "common/base/log.h"
#include "fuse/fs/mount_fs.h"
#include "fuse/proc/files.h"

namespace shoal::fuse {
namespace {

constexpr size_t kMostReleasers = 16;
// The timeout for reading /proc/PID/maps. The read can block, because the process may hold its mmap lock while it waits
// for this mount.
constexpr Duration kMapsTimeout = 200ms;
// After this many searches of /proc for a mapping of a file, try to take the file's exclusive lease. That succeeds if
// no other client has the file open, and makes further searches unnecessary.
constexpr uint32_t kSearchesForLease = 32;

void NoteReleaser(KernelFile::Locked& locked, uint32_t process) {
  std::vector<uint32_t>& noted = locked.releasers;
  if (locked.mapped || std::ranges::count(noted, 0u) > 0 || std::ranges::count(noted, process) > 0) return;
  noted.push_back(noted.size() < kMostReleasers ? process : 0);
}

}  // namespace

uint64_t LockedMappings::LossesOf(const FileHandle& handle) {
  return handle.kernel->refused_write_backs + handle.handle->state()->errors.count();
}

void LockedMappings::Inherit(KernelFile& file) {
  if (file.MayBeMapped()) file.locked.releasers = {0};
}

Task<SharedMapping> LockedMappings::FindMapping(KernelFile& file, std::vector<uint32_t> processes) {
  if (processes.empty() || !file.MayBeMapped() || !file.pages.used) co_return SharedMapping::kNone;
  co_return co_await fs_.processes().Ask(
      SharedMapping::kWritable,
      [processes, device = fs_.device(), inode = fs_.ShownNumber(file.inode)] {
        SharedMapping found = SharedMapping::kNone;
        for (const uint32_t process : processes) found = std::max(found, SharedMappingOf(process, device, inode));
        return found;
      },
      kMapsTimeout);
}

// A mapping that is read-only now may have been written before an mprotect(2). But most read-only mappings belong to
// readers, whose cache would then be invalidated at each unlock. So count such a mapping only if the process may have
// held an exclusive lock (`of_writer`).
Task<bool> LockedMappings::MayHaveStores(KernelFile& file, std::vector<uint32_t> processes, bool of_writer) {
  if (file.locked.mapped) co_return true;
  const SharedMapping found = co_await FindMapping(file, std::move(processes));
  file.locked.mapped |= found == SharedMapping::kWritable && file.MayBeMapped();
  co_return found >= (of_writer ? SharedMapping::kReadOnly : SharedMapping::kWritable);
}

Task<void> LockedMappings::StoreWriteBacks(FileHandle& handle) {
  co_await fs_.pages().AwaitQueued(*handle.kernel);
  co_await fs_.pages().AwaitWriteBacks(*handle.kernel);
  co_await fs_.engine().StoreMapped(*handle.handle);
}

Task<Status> LockedMappings::BeforeRelease(FileHandle& handle, const client::Cred& caller, bool exclusive) {
  KernelFile& file = *handle.kernel;
  client::Engine& engine = fs_.engine();
  bool mapped = false;
  if (!engine.IsSoleUser(*handle.handle)) {
    mapped = co_await MayHaveStores(file, std::vector(1, caller.thread), exclusive);
    const bool often = file.MayBeMapped() && ++file.locked.searches % kSearchesForLease == 0;
    if (mapped || often) co_await engine.OwnIfUnshared(*handle.handle);
  }
  if (engine.IsSoleUser(*handle.handle)) {
    if (file.MayBeMapped()) NoteReleaser(file.locked, caller.process);
    co_return Status();
  }
  if (mapped && engine.CheckLocks(*handle.handle)) {
    co_await fs_.caches().Drop(file.inode, false);
    co_await engine.StoreMapped(*handle.handle);
  } else {
    // Flush the pages that the kernel has already written back: the process may have written to a mapping and then
    // unmapped it.
    co_await StoreWriteBacks(handle);
  }
  if (!mapped) co_return Status();

  const client::LockUsers& users = handle.handle->state()->lock_users;
  const bool usable = engine.CheckLocks(*handle.handle).has_value();
  if (usable && std::exchange(handle.losses_seen, LossesOf(handle)) == LossesOf(handle)) co_return Status();
  const uint32_t process = caller.process;
  const bool has_written = usable ? exclusive : users.lost_writers().contains(process);
  if (!usable && !has_written) co_return Status();
  if (has_written && process != 0 && users.IsCompanion(handle.handle->number())) {
    LogError("inode {}: process {} gets SIGBUS, because its stores into a mapping are lost", file.inode.value, process);
    syscall(SYS_tgkill, process, caller.thread, SIGBUS);
  }
  co_return Fail(ErrorCode::kIo, "what was stored into a mapping under the lock is lost");
}

Task<void> LockedMappings::BeforeClose(FileHandle& handle) {
  if (!fs_.engine().IsSoleUser(*handle.handle)) co_await StoreWriteBacks(handle);
}

Task<bool> LockedMappings::BeforeSharing(KernelFile& file) {
  if (file.locked.mapped || file.locked.releasers.empty()) co_return file.locked.mapped;
  const bool mapped = co_await MayHaveStores(file, std::exchange(file.locked.releasers, {}), true);
  if (mapped) co_return true;
  co_await fs_.pages().AwaitQueued(file);  // munmap(2) may have queued write-backs
  co_return !file.in_flight.write_backs.empty();
}

Task<Status> LockedMappings::AfterLock(FileHandle& handle, uint32_t process, bool first_exclusive) {
  if (first_exclusive) handle.losses_seen = LossesOf(handle);
  std::vector<uint32_t> others;
  std::ranges::remove_copy(handle.handle->state()->lock_users.lost_writers(), std::back_inserter(others), process);
  if (others.empty()) co_return Status();
  const uint32_t former = others.front();
  const SharedMapping found = co_await FindMapping(*handle.kernel, std::move(others));
  if (found != SharedMapping::kWritable) co_return Status();
  co_return Fail(ErrorCode::kIo,
                 fmt::format("process {} has lost its lock on inode {}, and still maps it: end that process", former,
                             handle.inode().value));
}

}  // namespace shoal::fuse

#include "fuse/fs/locked_mappings.h"

#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <memory>
#include <optional>
#include <ranges>
#include <set>
#include <utility>

#include "client/state/inode_state.h"
#include "common/base/log.h"
#include "fuse/fs/call.h"
#include "fuse/fs/mount_fs.h"
#include "fuse/proc/lineage.h"

namespace shoal::fuse {
namespace {

// If more processes than this may map a file, the mount assumes that one does.
constexpr size_t kMostProcesses = 16;
// A search reads this many bytes of a process's list of mappings, about 700 entries, plus one for every kCachedPerByte
// that the kernel may have cached of the file. Beyond that, it is cheaper to invalidate the cache and fill it again.
constexpr size_t kLeastBudget = 64 << 10, kCachedPerByte = 8;
// The timeout for reading /proc/PID/maps. The read can block, because the process may hold its mmap lock while it waits
// for this mount.
constexpr Duration kMapsTimeout = 200ms;
// After this many searches of /proc for a mapping of a file, try to take the file's exclusive lease. That succeeds if
// no other client has the file open, and makes further searches unnecessary.
constexpr uint32_t kSearchesForLease = 32;

// How long a page fault waits for the exclusive lease. The kernel has locked the page, so a recall of the file would
// wait for the fault, and the metaserver's answer may wait for that recall.
constexpr Duration kFaultWaits = 200ms;

constexpr Duration kFirstLookAtStores = 100us, kLastLookAtStores = 20ms;

size_t BudgetFor(const KernelFile& file) { return kLeastBudget + file.pages.cached.length() / kCachedPerByte; }

Op OwnForMapping(MountFs& fs, FileHandle* handle, std::shared_ptr<OneShot<bool>> ended) {
  const Using<FileHandle> use(fs, handle);
  // The answer to an unlock that changes nothing tells the engine whether another client has the file open.
  const client::LockRange nothing{.start = client::LockRange::kEnd};
  if (co_await fs.engine().Unlock(handle->handle->cred(), handle->inode(), UINT64_MAX, false, nothing))
    co_await fs.engine().OwnIfUnshared(*handle->handle);
  ended->Set(true);
}

Op StorePages(MountFs& fs, FileHandle* handle, std::shared_ptr<bool> ended) {
  const Using<FileHandle> use(fs, handle);
  co_await fs.engine().StoreMapped(*handle->handle);
  *ended = true;
}

void NoteReleaser(KernelFile::Locked& locked, uint32_t process) {
  std::vector<uint32_t>& noted = locked.releasers;
  if (locked.mapped || std::ranges::count(noted, 0u) > 0 || std::ranges::count(noted, process) > 0) return;
  noted.push_back(noted.size() < kMostProcesses ? process : 0);
}

// Counts the ways in which stores get lost: the engine refuses their pages, or accepts them and fails to store them.
uint64_t LossesOf(const FileHandle& handle) {
  return handle.kernel->refused_write_backs + handle.handle->state()->errors.count();
}

}  // namespace

void LockedMappings::ForgetLosses(FileHandle& handle) {
  handle.losses_seen = LossesOf(handle);
  handle.retakes_seen = handle.handle->state()->lock_users.retakes();
}

void LockedMappings::Inherit(KernelFile& file) {
  if (file.MayBeMapped()) file.locked.releasers = {0};
}

std::unexpected<Error> LockedMappings::StoresLost() {
  return Fail(ErrorCode::kIo, "what was stored into a mapping under the lock is lost");
}

Task<MappingSearch> LockedMappings::Search(KernelFile& file, uint32_t process, size_t budget) {
  if (!file.MayBeMapped() || !file.pages.used) co_return MappingSearch{.found = SharedMapping::kNone};
  if (file.locked.searched.size() > 4 * kMostProcesses) file.locked.searched.clear();
  const MappingSearch search = co_await fs_.processes().Ask(
      MappingSearch(),
      [process, device = fs_.device(), inode = fs_.ShownNumber(file.inode), budget,
       last = file.locked.searched[process]] { return SearchMappings(process, device, inode, budget, last); },
      kMapsTimeout);
  if (file.MayBeMapped()) file.locked.searched[process] = search;
  co_return search;
}

// A mapping that is read-only now may have been written before an mprotect(2). But most read-only mappings belong to
// readers, whose cache would then be invalidated at each unlock.
Task<bool> LockedMappings::MayHaveStores(KernelFile& file, uint32_t process, Role role) {
  if (file.locked.mapped) co_return true;
  const MappingSearch search = co_await Search(file, process, BudgetFor(file));
  file.locked.mapped |= search.found == SharedMapping::kWritable && file.MayBeMapped();
  if (search.gone) co_return role == Role::kOpener;
  co_return search.found >= (role == Role::kWriter ? SharedMapping::kReadOnly : SharedMapping::kUnknown);
}

Task<bool> LockedMappings::OpenersMayHaveStores(KernelFile& file) {
  if (file.pages.cached.length() == 0) co_return false;
  std::set<uint32_t> openers;
  for (const FileHandle* handle : fs_.HandlesOf(file.inode)) {
    if ((handle->flags & O_ACCMODE) == O_RDWR && !handle->released) openers.insert(handle->handle->cred().process);
  }
  if (openers.size() > kMostProcesses) co_return true;
  for (const uint32_t opener : openers) {
    if (co_await MayHaveStores(file, opener, Role::kOpener)) co_return true;
    const std::optional<std::vector<uint32_t>> descendants = co_await fs_.processes().Ask(
        std::optional<std::vector<uint32_t>>(), [opener] { return ReadDescendants(opener, kMostProcesses); },
        kMapsTimeout);
    if (!descendants) co_return true;
    for (const uint32_t descendant : *descendants) {
      if (co_await MayHaveStores(file, descendant, Role::kReader)) co_return true;
    }
  }
  co_return false;
}

Task<void> LockedMappings::StoreWriteBacks(FileHandle& handle) {
  co_await fs_.pages().AwaitQueued(*handle.kernel);
  co_await fs_.pages().AwaitWriteBacks(*handle.kernel);
  co_await fs_.engine().StoreMapped(*handle.handle);
}

Task<Status> LockedMappings::BeforeRelease(FileHandle& handle, const client::Cred& caller, bool exclusive) {
  KernelFile& file = *handle.kernel;
  client::Engine& engine = fs_.engine();
  // The stores can stay in the kernel if no other client has the file open, and none of them may be lost already.
  const auto may_stay = [&] {
    return engine.IsSoleUser(*handle.handle) && !fs_.caches().IsOutdated(file.inode) &&
           handle.losses_seen == LossesOf(handle);
  };
  bool mapped = false;
  if (!may_stay()) {
    mapped = co_await MayHaveStores(file, caller.process, exclusive ? Role::kWriter : Role::kReader);
    const bool often = file.MayBeMapped() && ++file.locked.searches % kSearchesForLease == 0;
    if (mapped || often) co_await engine.OwnIfUnshared(*handle.handle);
  }
  if (may_stay()) {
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
  const bool lost = std::exchange(handle.losses_seen, LossesOf(handle)) != LossesOf(handle);
  if (!mapped) co_return Status();

  const client::LockUsers& users = handle.handle->state()->lock_users;
  const bool usable = engine.CheckLocks(*handle.handle).has_value();
  if (usable && !lost) co_return Status();
  const uint32_t process = caller.process;
  const bool is_companion = users.IsCompanion(handle.handle->number());
  if (usable && (!exclusive || handle.retakes_seen == users.retakes())) {
    handle.owes_error = exclusive && is_companion;
    co_return StoresLost();
  }
  if (!exclusive && !users.lost_writers().contains(process)) co_return Status();
  if (process != 0 && is_companion) {
    LogError("inode {}: process {} gets SIGBUS, because its stores into a mapping are lost", file.inode.value, process);
    syscall(SYS_tgkill, process, caller.thread, SIGBUS);
  }
  co_return StoresLost();
}

Task<void> LockedMappings::BeforeClose(FileHandle& handle) {
  if (!fs_.engine().IsSoleUser(*handle.handle)) co_await StoreWriteBacks(handle);
}

Task<void> LockedMappings::BeforeRename(const client::Cred& cred, InodeId directory, const std::string& name) {
  const auto may_be_dirty = [directory](const KernelFile& file) {
    const bool is_elsewhere = file.directory && file.directory != directory && file.access.links == 1;
    return file.MayBeMapped() && file.pages.cached.length() > 0 && !is_elsewhere;
  };
  const auto is_candidate = [&](const FileHandle& one) { return !one.released && may_be_dirty(*one.kernel); };
  if (std::ranges::none_of(fs_.open_files() | std::views::values, is_candidate)) co_return;
  const Result<client::Attr> source = co_await fs_.engine().Lookup(cred, directory, name);
  const KernelFilePtr file = source ? fs_.files().Find(source->inode) : nullptr;
  if (file && may_be_dirty(*file)) co_await fs_.caches().Drop(file->inode, false);
}

// An invalidation waits for this write-back, and may be part of a recall that holds the pages back until it is over.
// So the wait ends when one begins.
Task<void> LockedMappings::AfterWriteBack(FileHandle& handle) {
  if (handle.kernel->IsDropping()) co_return;
  const auto ended = std::make_shared<bool>();
  StorePages(fs_, &handle, ended);
  for (Duration pause = kFirstLookAtStores; !*ended && !handle.kernel->IsDropping();
       pause = std::min(pause * 2, kLastLookAtStores))
    co_await fs_.loop().Sleep(pause);
}

Task<void> LockedMappings::BeforeFirstFill(FileHandle& handle, uint32_t process) {
  if (process == 0 || fs_.engine().IsSoleUser(*handle.handle)) co_return;
  const MappingSearch search = co_await Search(*handle.kernel, process, BudgetFor(*handle.kernel));
  if (search.found != SharedMapping::kWritable) co_return;
  const auto ended = std::make_shared<OneShot<bool>>(fs_.loop());
  const std::unique_ptr<EventLoop::Timer> limit = fs_.loop().RunAfter(kFaultWaits, [ended] { ended->Set(false); });
  OwnForMapping(fs_, &handle, ended);
  OneShot<bool>& end = *ended;
  co_await end;
}

Task<Status> LockedMappings::ReserveForStores(FileHandle& handle, uint32_t process, uint32_t thread, Extent pages) {
  if (!co_await MayHaveStores(*handle.kernel, process, Role::kWriter)) co_return Status();
  const Status reserved = co_await fs_.engine().Reserve(*handle.handle, pages.begin, pages.length());
  // Other errors must not stop a reader: the cluster may be read-only, for example.
  if (reserved || reserved.error().code != ErrorCode::kNoSpace) co_return Status();
  const SystemCall call = co_await fs_.processes().CallOf(thread);
  co_return call.IsRead() ? Status() : reserved;
}

Task<bool> LockedMappings::BeforeSharing(KernelFile& file) {
  if (file.locked.mapped || !file.MayBeMapped()) co_return file.locked.mapped;
  const std::vector<uint32_t> releasers = std::exchange(file.locked.releasers, {});
  for (const uint32_t process : releasers) {
    if (co_await MayHaveStores(file, process, Role::kWriter)) co_return true;
  }
  if (co_await OpenersMayHaveStores(file)) co_return true;
  co_await fs_.pages().AwaitQueued(file);  // munmap(2) may have queued write-backs
  co_return !file.in_flight.write_backs.empty();
}

Task<Status> LockedMappings::AfterLock(FileHandle& handle, uint32_t process, bool first_exclusive) {
  client::LockUsers& users = handle.handle->state()->lock_users;
  const std::set<uint32_t> former_holders = users.lost_writers();
  for (const uint32_t former : former_holders) {
    if (former == process) continue;
    const MappingSearch search = co_await Search(*handle.kernel, former, SIZE_MAX);
    if (search.found < SharedMapping::kUnknown) continue;
    co_return Fail(ErrorCode::kIo,
                   fmt::format("process {} has lost its lock on inode {}, and still maps it: end that process", former,
                               handle.inode().value));
  }
  if (!first_exclusive) co_return Status();
  // Process 0 stands for all that the mount can't see, so it may be another than the former holder.
  if (users.DistrustsPages() && process != 0) {
    co_await fs_.caches().Drop(handle.inode(), false);  // refuses what was stored before the lock
    co_await fs_.caches().DropOutdated(handle.inode());
    if (fs_.engine().CheckLocks(*handle.handle)) users.TrustPages();
  }
  ForgetLosses(handle);
  co_return Status();
}

}  // namespace shoal::fuse

#include "fuse/fs/former_holders.h"

#include <fcntl.h>

#include <algorithm>
#include <vector>

#include "client/state/inode_state.h"
#include "fuse/fs/mount_fs.h"
#include "fuse/proc/mappings.h"

namespace shoal::fuse {
namespace {

// For this long a process that was found to be no former holder is not read again. Its id is hardly reused so soon.
constexpr Duration kLineageLasts = 1s;
constexpr size_t kMostKnown = 4096;

client::LockUsers& UsersOf(const FileHandle& handle) { return handle.handle->state()->lock_users; }

const std::optional<client::LockRange>& LostLockOf(const FileHandle& handle) {
  return UsersOf(handle).LostExclusive(handle.handle->number());
}

uint32_t OpenerOf(const FileHandle& handle) { return handle.handle->cred().process; }

bool MayBeMapped(const FileHandle& handle) { return (handle.flags & O_ACCMODE) == O_RDWR; }

}  // namespace

// ---- who is a former holder ----

bool FormerHolders::IsRaised() {
  if (lost_.empty()) return false;
  std::erase_if(lost_, [this](uint64_t number) {
    const FileHandle* handle = fs_.FindFile(number);
    return !handle || !LostLockOf(*handle);
  });
  std::erase_if(successors_, [this](const auto& one) { return lost_.empty() || !fs_.FindFile(one.first); });
  if (lost_.empty()) known_.clear();
  return !lost_.empty();
}

bool FormerHolders::HasLostLock(InodeId file) const {
  return std::ranges::any_of(fs_.HandlesOf(file), [](const FileHandle* one) { return LostLockOf(*one).has_value(); });
}

// The nearest relative decides, so that the child of a former holder may work under a lock of its own.
bool FormerHolders::CountsOn(const FileHandle& lost, const Lineage& lineage) const {
  std::set<uint32_t> successors, other_openers;
  for (const FileHandle* handle : fs_.HandlesOf(lost.inode())) {
    if (LostLockOf(*handle)) continue;
    other_openers.insert(OpenerOf(*handle));
    if (const auto taker = successors_.find(handle->number); taker != successors_.end())
      successors.insert({taker->second, OpenerOf(*handle)});
  }
  const bool has_other =
      std::ranges::any_of(lineage, [&](const Relative& one) { return other_openers.contains(one.process); });
  for (const auto& [process, files] : lineage) {
    if (successors.contains(process)) return false;
    const bool has_used = process == LostLockOf(lost)->pid || process == OpenerOf(lost);
    if (files ? files->contains(fs_.ShownNumber(lost.inode())) && (has_used || !has_other) : has_used) return true;
  }
  return false;
}

const FileHandle* FormerHolders::FindLoss(const Lineage& lineage) const {
  for (const uint64_t number : lost_) {
    if (const FileHandle* lost = fs_.FindFile(number); CountsOn(*lost, lineage)) return lost;
  }
  return nullptr;
}

// A former holder is read again each time, because it may just have closed the file, and RELEASE comes later.
bool FormerHolders::IsKnownBystander(uint32_t process) const {
  const auto found = known_.find(process);
  return found != known_.end() && std::chrono::steady_clock::now() - found->second.read_at < kLineageLasts &&
         !FindLoss(found->second.lineage);
}

bool FormerHolders::MustAsk(const RawRequest& request) {
  return IsRaised() && request.IsChange() && !(request.caller && IsKnownBystander(request.caller->process));
}

Task<Status> FormerHolders::Admit(const client::Cred& caller) {
  const uint32_t process = caller.process, user = caller.uid;
  if (!IsRaised() || IsKnownBystander(process)) co_return Status();
  std::optional<Lineage> lineage;
  if (process != 0) {
    lineage = co_await fs_.processes().Ask(std::optional<Lineage>(),
                                           [process, device = fs_.device()] { return ReadLineage(process, device); });
  }
  if (!IsRaised()) co_return Status();
  const FileHandle* lost = nullptr;
  if (lineage) {
    lost = FindLoss(*lineage);
    if (known_.size() >= kMostKnown) known_.clear();
    known_[process] = {std::move(*lineage), std::chrono::steady_clock::now()};
  } else {
    for (const uint64_t number : lost_) {
      const FileHandle* one = fs_.FindFile(number);
      // The descendants of a process that the mount can see can be seen too.
      if (one->handle->cred().uid == user && (process != 0 || LostLockOf(*one)->pid == 0)) lost = one;
    }
  }
  if (!lost) co_return Status();
  co_return Fail(ErrorCode::kIo,
                 fmt::format("process {} may change nothing until the lost lock of process {} on inode {} "
                             "is closed or taken again",
                             process, LostLockOf(*lost)->pid, lost->inode().value));
}

Task<Status> FormerHolders::AdmitHandle(const FileHandle& handle) {
  // A truncating open was admitted as a change, and has been done.
  if (!IsRaised() || !MayBeMapped(handle) || (handle.flags & O_TRUNC) || HasLostLock(handle.inode()))
    co_return Status();
  co_return co_await Admit(handle.handle->cred());
}

// ---- the end of a loss ----

void FormerHolders::Locked(const FileHandle& handle, const client::LockRange& range) {
  if (!IsRaised()) return;
  successors_.erase(handle.number);
  if (!range.exclusive || range.pid == 0) return;
  for (const FileHandle* other : fs_.HandlesOf(handle.inode())) {
    const std::optional<client::LockRange>& lost = LostLockOf(*other);
    if (!lost || !lost->ConflictsWith(range)) continue;
    if (lost->pid == range.pid) UsersOf(*other).ForgetExclusive(other->handle->number());
    else successors_[handle.number] = range.pid;
  }
}

void FormerHolders::Unlocked(const FileHandle& handle, const client::LockRange& range) {
  successors_.erase(handle.number);
  const std::optional<client::LockRange>& lost = LostLockOf(handle);
  if (lost && range.start <= lost->start && lost->end <= range.end)
    UsersOf(handle).ForgetExclusive(handle.handle->number());
}

// ---- changes that are under way ----

Task<void> FormerHolders::LocksLost() {
  std::set<uint32_t> lockers;
  std::vector<uint64_t> writers;
  std::set<InodeId> mappable;
  for (const auto& [number, handle] : fs_.open_files()) {
    if (handle.released) continue;
    if (LostLockOf(handle) && lost_.insert(number).second) lockers.insert({LostLockOf(handle)->pid, OpenerOf(handle)});
    if (handle.handle->writes()) writers.push_back(number);
    if (MayBeMapped(handle)) mappable.insert(handle.inode());
  }
  if (lockers.empty()) co_return;
  known_.clear();
  successors_.clear();  // the session's end has taken their locks too
  lockers.erase(0);
  for (const uint64_t number : writers) co_await StopHandle(number);
  for (const InodeId file : mappable) co_await StopMappings(file, lockers);
  const std::vector<std::pair<InodeId, client::Cred>> unstored = fs_.engine().UnstoredFiles();
  for (const auto& [file, writer] : unstored) {
    if (!co_await Admit(writer)) fs_.engine().DiscardUnstored(file);
  }
}

// Makes the handle fail if a former holder has a change under way through it. Other handles are spared, so that a
// program that takes its lock again still has its log.
Task<void> FormerHolders::StopHandle(uint64_t number) {
  FileHandle* handle = fs_.FindFile(number);
  if (!handle) co_return;
  const bool may_be_mapped = MayBeMapped(*handle) && !handle->direct;
  const bool may_have_buffered = handle->last_writer && handle->handle->state()->HasUnstored();
  if (!may_be_mapped && !may_have_buffered && handle->users == 0) co_return;
  const Using<FileHandle> use(fs_, handle);
  std::vector<client::Cred> users(1, handle->handle->cred());
  if (handle->last_writer) users.push_back(*handle->last_writer);
  for (const client::Cred& user : users) {
    if (co_await Admit(user)) continue;
    // The loss of a lock has done what is needed for the locked file itself.
    if (!HasLostLock(handle->inode())) {
      UsersOf(*handle).MarkLost(handle->handle->number());
      fs_.engine().DiscardUnstored(handle->inode());
    }
    if (MayBeMapped(*handle)) co_await StopMappings(handle->inode(), {user.process});
    break;
  }
}

// Refuses the file's dirty pages if one of `processes`, which are former holders, may map it for writing.
Task<void> FormerHolders::StopMappings(InodeId file, std::set<uint32_t> processes) {
  for (const uint32_t process : processes) {
    const SharedMapping found = co_await fs_.processes().Ask(
        SharedMapping::kUnknown, [process, device = fs_.device(), inode = fs_.ShownNumber(file)] {
          return SearchMappings(process, device, inode).found;
        });
    const FileHandle* any = fs_.AnyHandle(file);
    if (!any || found < SharedMapping::kUnknown) continue;
    client::LockUsers& users = UsersOf(*any);
    // If no handle of the file is lost yet, the process has inherited the mapping, from any of the openers.
    if (!users.HasLostHandles() && found == SharedMapping::kWritable) {
      for (const FileHandle* handle : fs_.HandlesOf(file)) {
        if (MayBeMapped(*handle)) users.MarkLost(handle->handle->number());
      }
    }
    if (users.HasLostHandles()) users.AddLostWriter(process);
  }
}

}  // namespace shoal::fuse

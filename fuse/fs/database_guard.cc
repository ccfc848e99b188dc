// The part of DatabaseGuard that tracks which handles use which database, and ends the mount's locks.
#include "fuse/fs/database_guard.h"

#include <fcntl.h>

#include <algorithm>

#include "common/base/log.h"
#include "fuse/fs/call.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {

Op FinishLowering(MountFs&, Task<void> task) { co_await task; }

}  // namespace

Task<Status> DatabaseGuard::Opened(FileHandle& handle, uint32_t thread) {
  if (regions_.empty() && expecting_.empty()) co_return Status();
  CO_TRY(co_await LinkData(handle, thread));
  if ((handle.flags & O_ACCMODE) != O_RDWR) co_return Status();
  if (regions_.contains(handle.inode())) co_return co_await OpenRegion(handle, thread);
  co_return co_await CheckBypass(handle, thread);
}

void DatabaseGuard::Closed(const FileHandle& handle) {
  for (const Use& use : UsesOf(handle)) {
    Erase(use.database, use.handle);
    LowerSoon(handle.handle->cred(), InodeId(use.database));
  }
}

void DatabaseGuard::Inherit(const client::Inheritance& inheritance) {
  InheritRegions();
  for (Record& record : fs_.ledger().Inherit(RecordKind::kDatabase)) {
    const Use use = record.body<Use>();
    if (fs_.FindFile(use.handle)) Index(use, std::move(record));
  }
  // The previous process may have ended between a close and the release of its lock.
  for (const client::Inheritance::Lock& lock : inheritance.locks) {
    if (lock.owner == MountLocks::kOwner) LowerSoon(fs_.OpenerOf(lock.inode), lock.inode);
  }
}

void DatabaseGuard::Put(const Use& use) { Index(use, fs_.ledger().Put(RecordKind::kDatabase, use)); }

void DatabaseGuard::Index(const Use& use, Record record) {
  Erase(use.database, use.handle);
  uses_[{use.database, use.handle}] = {use, std::move(record)};
  by_handle_.emplace(use.handle, use.database);
  if (use.expects_data) expecting_.emplace(use.thread, use.database, use.handle);
}

void DatabaseGuard::Erase(uint64_t database, uint64_t handle) {
  const auto found = uses_.find({database, handle});
  if (found == uses_.end()) return;
  expecting_.erase({found->second.use.thread, database, handle});
  by_handle_.erase({handle, database});
  uses_.erase(found);
}

std::optional<DatabaseGuard::Use> DatabaseGuard::Find(uint64_t database, uint64_t handle) const {
  const auto found = uses_.find({database, handle});
  return found == uses_.end() ? std::nullopt : std::optional(found->second.use);
}

std::vector<DatabaseGuard::Use> DatabaseGuard::UsesOf(const FileHandle& handle) const {
  std::vector<Use> uses;
  for (auto at = by_handle_.lower_bound({handle.number, 0}); at != by_handle_.end() && at->first == handle.number; ++at)
    uses.push_back(uses_.at({at->second, at->first}).use);
  return uses;
}

std::vector<DatabaseGuard::Use> DatabaseGuard::UsesOf(InodeId database) const {
  std::vector<Use> uses;
  for (auto at = uses_.lower_bound({database.value, 0}); at != uses_.end() && at->first.first == database.value; ++at)
    uses.push_back(at->second.use);
  return uses;
}

DatabaseGuard::Mode DatabaseGuard::Needed(InodeId database) const {
  Mode needed = Mode::kNone;
  for (const Use& use : UsesOf(database)) {
    if (use.role == Role::kLockFile || use.role == Role::kData || use.role == Role::kRegion)
      needed = std::max(needed, use.writes ? Mode::kExclusive : Mode::kShared);
  }
  return needed;
}

void DatabaseGuard::LowerSoon(const client::Cred& cred, InodeId database) {
  if (locks_.Held(database) == Mode::kNone) return;
  FinishLowering(fs_, locks_.Lower(cred, database, [this, database] { return Needed(database); }));
}

std::unexpected<Error> DatabaseGuard::Refuse(ErrorCode code, InodeId file, std::string_view why) const {
  std::string message = fmt::format("{}: {} ('shoal locks' shows that machine)", fs_.engine().NameOf(file), why);
  LogWarning("{}", message);
  return Fail(code, std::move(message));
}

}  // namespace shoal::fuse

// The part of DatabaseGuard that knows Berkeley DB's environments.
//
// Each process of an environment opens its regions, the files __db.001 and so on, with O_RDWR, and keeps them mapped.
// It takes no lock, so the mount goes by the names.
#include <algorithm>

#include "fuse/fs/database_guard.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {

constexpr size_t kMostRefused = 1024;

struct SavedRegion {
  uint64_t file, directory;
};

bool IsRegionName(std::string_view name) {
  constexpr std::string_view kPrefix = "__db.";
  return name.size() == kPrefix.size() + 3 && name.starts_with(kPrefix) &&
         std::ranges::all_of(name.substr(kPrefix.size()), [](char c) { return c >= '0' && c <= '9'; });
}

}  // namespace

void DatabaseGuard::Named(InodeId directory, std::string_view name, InodeId file) {
  if (!IsRegionName(name) || regions_.contains(file) || !fs_.IsLive(file)) return;
  regions_[file] = {directory, fs_.ledger().Put(RecordKind::kRegion, SavedRegion{file.value, directory.value})};
}

void DatabaseGuard::InheritRegions() {
  for (Record& record : fs_.ledger().Inherit(RecordKind::kRegion)) {
    const SavedRegion saved = record.body<SavedRegion>();
    regions_[InodeId(saved.file)] = {InodeId(saved.directory), std::move(record)};
  }
}

Task<Status> DatabaseGuard::OpenRegion(FileHandle& handle, uint32_t thread) {
  const InodeId region = handle.inode();
  Put({.database = region.value, .handle = handle.number, .role = Role::kRegion, .writes = 1});
  const Status raised = co_await locks_.Raise(handle.handle->cred(), region, Mode::kExclusive, handle.handle.get());
  if (raised || raised.error().code != ErrorCode::kWouldBlock) co_return raised;
  co_return RefuseRegion(region, thread);
}

// Recovery removes the regions and makes new ones. On one machine it first marks the old ones, which stops their users.
Task<Status> DatabaseGuard::BeforeUnlink(client::Cred cred, InodeId directory, std::string_view name, uint32_t thread) {
  if (!IsRegionName(name)) co_return Status();
  const Result<client::Attr> region = co_await fs_.engine().Peek(cred, directory, name);
  if (!region) co_return Status();  // the unlink itself reports that
  const Result<bool> blocked = co_await locks_.IsBlocked(cred, region->inode, Mode::kExclusive);
  if (!blocked.value_or(false)) co_return Status();  // a caller that may not inspect the region is not its user
  co_return RefuseRegion(region->inode, thread);
}

// If a utility such as db_load can't join the environment, it goes on with a private one, and would write the
// databases behind the back of the other machine's cache.
Task<Status> DatabaseGuard::CheckBypass(FileHandle& handle, uint32_t thread) {
  const auto refused = refused_.find(thread);
  const auto found = refused == refused_.end() ? regions_.end() : regions_.find(refused->second);
  if (found == regions_.end() || found->second.directory != handle.kernel->directory) co_return Status();
  const InodeId region = found->first;
  const Result<bool> blocked = co_await locks_.IsBlocked(handle.handle->cred(), region, Mode::kExclusive);
  if (blocked.value_or(false)) co_return RefuseRegion(region, thread);
  refused_.erase(thread);
  co_return Status();
}

std::unexpected<Error> DatabaseGuard::RefuseRegion(InodeId region, uint32_t thread) {
  if (refused_.size() >= kMostRefused) refused_.clear();
  refused_[thread] = region;
  return Refuse(ErrorCode::kTextBusy, region,
                "refused to use this Berkeley DB environment, because another machine has it open, and its locks don't "
                "work between machines. Close it there first, or run all its programs on one mount");
}

}  // namespace shoal::fuse

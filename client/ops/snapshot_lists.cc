#include "client/ops/snapshot_lists.h"

#include <sys/stat.h>

#include <algorithm>

namespace shoal::client {
namespace {

constexpr uint64_t kDotCookies = 2;  // an entry's cookie is its snapshot's number plus this

// Returns whether this error of LIST_SNAPSHOTS just means "no snapshots": the directory was removed, or the caller
// may not see them.
bool MeansNoSnapshots(ErrorCode code) {
  return code == ErrorCode::kAccessDenied || code == ErrorCode::kNotPermitted || code == ErrorCode::kStale ||
         code == ErrorCode::kNotFound;
}

}  // namespace

Task<Result<pb::ListSnapshotsResponse>> SnapshotLists::Ask(const Cred& cred, InodeId directory, std::string name,
                                                           uint64_t after) {
  pb::ListSnapshotsRequest request;
  request.set_inode(directory.value);
  request.set_name(std::move(name));
  request.set_after(after);
  for (;;) {
    Result<pb::ListSnapshotsResponse> part =
        co_await core_.session.Call<pb::ListSnapshotsResponse>(pb::LIST_SNAPSHOTS, request, cred, CallKind::kRead);
    if (!part || part->entries_size() > 0 || part->next() == 0) co_return part;
    request.set_after(part->next());
  }
}

Task<Result<InodeId>> SnapshotLists::Find(const Cred& cred, InodeId directory) {
  if (numbers_.IsVirtual(directory)) co_return Fail(ErrorCode::kNotFound);
  // `.snapshots` exists if the directory is in at least one snapshot. Listing thousands of snapshots on every lookup
  // would be slow, so first ask only for the snapshot that was last looked up, and list all only if that fails.
  for (std::string name = last_entered_;; name.clear()) {
    Result<pb::ListSnapshotsResponse> found = co_await Ask(cred, directory, name, 0);
    if (found && found->entries_size() > 0) break;
    if (!found && !MeansNoSnapshots(found.error().code)) co_return Fail(std::move(found).error());
    if (name.empty()) co_return Fail(ErrorCode::kNotFound);
  }
  CO_TRY(numbers_.CheckRoom());
  co_return numbers_.NumberOf({.snapshot = SnapshotInode::kList}, directory);
}

InodeId SnapshotLists::Above(InodeId inode) {
  const InodeId entry = numbers_.ViewOf(inode).entry;
  return entry == numbers_.RealOf(inode) ? numbers_.NumberOf({.snapshot = SnapshotInode::kList}, entry) : InodeId();
}

Attr SnapshotLists::AttrOf(InodeId list, const Attr& directory) {
  Attr attr;
  attr.inode = list;
  attr.mode = S_IFDIR | 0755;
  attr.nlink = 1;  // the number of subdirectories is not known
  attr.uid = directory.uid;
  attr.gid = directory.gid;
  attr.copies = directory.copies;
  attr.atime_ns = attr.mtime_ns = attr.ctime_ns = attr.btime_ns = directory.btime_ns;
  attr.no_xattrs = true;
  return attr;
}

Attr SnapshotLists::Enter(InodeId directory, const pb::SnapshotInfo& snapshot) {
  pb::Attr attr = snapshot.attr();
  attr.set_inode(numbers_.NumberOf({snapshot.number(), directory}, directory).value);
  return core_.Seen(attr, core_.leases.Now());
}

Task<Result<Attr>> SnapshotLists::Lookup(const Cred& cred, InodeId list, std::string_view name) {
  const InodeId directory = numbers_.RealOf(list);
  CO_TRY_ASSIGN(const pb::ListSnapshotsResponse found, co_await Ask(cred, directory, std::string(name), 0));
  if (found.entries_size() == 0) co_return Fail(ErrorCode::kNotFound);
  last_entered_ = name;
  co_return Enter(directory, found.entries(0));
}

Task<Result<DirPage>> SnapshotLists::Read(const Cred& cred, InodeId list, uint64_t cookie, uint32_t max_entries) {
  DirPage page;
  page.parent = numbers_.RealOf(list);
  const uint64_t after = std::max(cookie, kDotCookies) - kDotCookies;
  CO_TRY_ASSIGN(const pb::ListSnapshotsResponse part, co_await Ask(cred, page.parent, std::string(), after));
  for (const pb::SnapshotInfo& snapshot : part.entries()) {
    if (page.entries.size() >= std::max(max_entries, 1u)) co_return page;
    const Attr attr = Enter(page.parent, snapshot);
    page.entries.push_back({snapshot.record().name(), snapshot.number() + kDotCookies, attr.inode, S_IFDIR, attr});
  }
  page.end = part.next() == 0;
  co_return page;
}

}  // namespace shoal::client

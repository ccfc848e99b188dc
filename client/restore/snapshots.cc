#include "client/restore/snapshots.h"

#include "client/changes/tree_diff.h"
#include "client/restore/live_path.h"
#include "client/restore/revert_source.h"

namespace shoal {
namespace api_internal {

Task<Result<std::vector<pb::SnapshotInfo>>> SnapshotsOver(Shared& shared, InodeId directory, std::string name,
                                                          bool names_only) {
  pb::ListSnapshotsRequest request;
  request.set_names_only(names_only);
  request.set_inode(directory.value);
  request.set_name(std::move(name));
  std::vector<pb::SnapshotInfo> all;
  do {
    CO_TRY_ASSIGN(const pb::ListSnapshotsResponse part, co_await shared.engine->ListSnapshots(shared.cred, request));
    all.insert(all.end(), part.entries().begin(), part.entries().end());
    request.set_after(part.next());
  } while (request.after());
  co_return all;
}

Task<Result<pb::SnapshotInfo>> TakeSnapshotOf(Shared& shared, InodeId directory, std::string name, Duration timeout,
                                              bool check_only) {
  pb::CreateSnapshotRequest request;
  request.set_check_only(check_only);
  request.set_timeout_ms(static_cast<uint32_t>(timeout / 1ms));
  request.set_inode(directory.value);
  request.set_name(std::move(name));
  request.set_token(RandomToken());
  CO_TRY_ASSIGN(const pb::CreateSnapshotResponse made, co_await shared.engine->CreateSnapshot(shared.cred, request));
  co_return made.snapshot();
}

Task<Status> DropSnapshot(Shared& shared, uint64_t number) {
  pb::DeleteSnapshotRequest request;
  request.set_number(number);
  CO_TRY(co_await shared.engine->DeleteSnapshot(shared.cred, request));
  co_return Status{};
}

Task<Status> NameSnapshot(Shared& shared, uint64_t number, std::string name) {
  pb::RenameSnapshotRequest request;
  request.set_number(number);
  request.set_name(std::move(name));
  CO_TRY(co_await shared.engine->RenameSnapshot(shared.cred, request));
  co_return Status{};
}

Task<Result<client::Attr>> DirectoryAsOf(Shared& shared, InodeId directory, uint64_t snapshot) {
  if (snapshot) directory = shared.engine->NumberOf({snapshot, directory});
  co_return co_await shared.engine->GetAttr(shared.cred, directory);
}

std::unexpected<Error> NoSnapshotNamed(const std::string& name, const std::string& path) {
  return Fail(ErrorCode::kNotFound, path + " is in no snapshot named '" + name + "': see `shoal snapshot list`");
}

namespace {

SnapshotInfo ToSnapshotInfo(const pb::SnapshotRecord& record, InodeId directory) {
  return {record.name(), ToFileTime(record.created_ns()), record.area() != directory.value, record.scheduled(),
          record.bytes()};
}

Task<Result<SnapshotInfo>> CreateSnapshotAt(Shared& shared, std::string path, std::string name) {
  CO_TRY_ASSIGN(const InodeId directory, co_await WalkToLiveDirectory(shared, std::move(path)));
  CO_TRY_ASSIGN(const pb::SnapshotInfo made, co_await TakeSnapshotOf(shared, directory, std::move(name)));
  co_return ToSnapshotInfo(made.record(), directory);
}

Task<Result<uint64_t>> FindOwnSnapshot(Shared& shared, std::string path, std::string name) {
  if (name.empty()) co_return Fail(ErrorCode::kInvalidArgument, "the snapshot's name is empty");
  CO_TRY_ASSIGN(const InodeId directory, co_await WalkToLiveDirectory(shared, path));
  CO_TRY_ASSIGN(const auto found, co_await SnapshotsOver(shared, directory, name, true));
  if (found.empty()) co_return NoSnapshotNamed(name, path);
  if (found[0].record().area() == directory.value) co_return found[0].number();
  co_return Fail(ErrorCode::kNotFound,
                 "snapshot '" + name + "' was taken of a directory above " + path + ": give that directory");
}

Task<Status> DeleteSnapshotAt(Shared& shared, std::string path, std::string name) {
  CO_TRY_ASSIGN(const uint64_t number, co_await FindOwnSnapshot(shared, std::move(path), std::move(name)));
  co_return co_await DropSnapshot(shared, number);
}

Task<Status> RenameSnapshotAt(Shared& shared, std::string path, std::string name, std::string new_name) {
  CO_TRY_ASSIGN(const uint64_t number, co_await FindOwnSnapshot(shared, std::move(path), std::move(name)));
  co_return co_await NameSnapshot(shared, number, std::move(new_name));
}

Task<Result<std::vector<SnapshotInfo>>> ListSnapshotsAt(Shared& shared, std::string path) {
  CO_TRY_ASSIGN(const InodeId directory, co_await WalkToLiveDirectory(shared, std::move(path)));
  CO_TRY_ASSIGN(const auto found, co_await SnapshotsOver(shared, directory, std::string(), true));
  std::vector<SnapshotInfo> all;
  for (const pb::SnapshotInfo& one : found) all.push_back(ToSnapshotInfo(one.record(), directory));
  co_return all;
}

// The state of one DiffSnapshots call, shared by the calling thread and its task on the event loop.
struct DiffWork : Work {
  explicit DiffWork(Shared& shared) : diff(shared, *this) {}
  TreeDiff diff;
};

Task<Result<client::Attr>> SideOfDiff(Shared& shared, std::string path, std::string name) {
  CO_TRY_ASSIGN(const InodeId directory, co_await WalkToLiveDirectory(shared, path));
  if (name.empty()) co_return co_await DirectoryAsOf(shared, directory, 0);
  path += '/';  // the trailing slash makes the lookup follow a symbolic link
  CO_TRY_ASSIGN(const RevertSource source, co_await FindSource(shared, path, name));
  co_return source.top;
}

Task<Result<std::vector<Difference>>> BeginDiff(Shared& shared, std::string path, std::string from, std::string to,
                                                std::shared_ptr<DiffWork> work) {
  CO_TRY_ASSIGN(const client::Attr one, co_await SideOfDiff(shared, path, std::move(from)));
  CO_TRY_ASSIGN(const client::Attr other, co_await SideOfDiff(shared, path, std::move(to)));
  CO_TRY_ASSIGN(const Difference top, co_await work->diff.Start(one, other));
  work->diff.Enter(top);
  co_return std::vector<Difference>(1, top);
}

Task<Result<std::vector<Difference>>> ContinueDiff(std::shared_ptr<DiffWork> work) {
  CO_TRY_ASSIGN(std::vector<Difference> part, co_await work->diff.Next());
  for (const Difference& one : part) {
    if (one.BothDirectories()) work->diff.Enter(one);
  }
  work->files += part.size();
  co_return part;
}

}  // namespace
}  // namespace api_internal

using api_internal::ToFsResult;
using api_internal::ToFsStatus;

FsResult<SnapshotInfo> FileSystem::CreateSnapshot(std::string_view directory, std::string_view name) {
  return ToFsResult(shared_->Run(api_internal::CreateSnapshotAt(*shared_, std::string(directory), std::string(name))));
}

FsStatus FileSystem::DeleteSnapshot(std::string_view directory, std::string_view name) {
  return ToFsStatus(shared_->Run(api_internal::DeleteSnapshotAt(*shared_, std::string(directory), std::string(name))));
}

FsStatus FileSystem::RenameSnapshot(std::string_view directory, std::string_view name, std::string_view new_name) {
  return ToFsStatus(shared_->Run(
      api_internal::RenameSnapshotAt(*shared_, std::string(directory), std::string(name), std::string(new_name))));
}

FsResult<std::vector<SnapshotInfo>> FileSystem::ListSnapshots(std::string_view directory) {
  return ToFsResult(shared_->Run(api_internal::ListSnapshotsAt(*shared_, std::string(directory))));
}

FsStatus FileSystem::DiffSnapshots(std::string_view directory, std::string_view from, std::string_view to,
                                   const std::function<bool(const Change&)>& each) {
  const api_internal::LongCall call;
  const auto work = std::make_shared<api_internal::DiffWork>(*shared_);
  auto part = shared_->Run(BeginDiff(*shared_, std::string(directory), std::string(from), std::string(to), work), work);
  for (; part; part = shared_->Run(ContinueDiff(work), work)) {
    for (const api_internal::Difference& one : *part) {
      for (const Change& change : ChangesOf(one)) {
        if (each && !each(change)) return {};
      }
    }
    if (work->diff.done()) return {};
  }
  return api_internal::Failed(part);
}

}  // namespace shoal

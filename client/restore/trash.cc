// Lists and empties the trash.
#include "client/restore/live_path.h"
#include "client/state/core.h"

namespace shoal {

using api_internal::Failed;
using api_internal::Shared;
using api_internal::ToFileTime;

namespace {

Task<Result<pb::ListTrashResponse>> ListTrashPart(Shared& shared, pb::ListTrashRequest request) {
  co_return co_await shared.engine->ListTrash(shared.cred, request);
}

TrashEntry ToTrashEntry(const pb::TrashEntry& entry) {
  return {.path = entry.path(),
          .info = api_internal::ToFileInfo(client::FromProto(entry.attr())),
          .removed = ToFileTime(entry.id().removed_ns()),
          .expires = ToFileTime(entry.expires_ns()),
          .removed_by = entry.name().uid(),
          .replaced = entry.name().replaced(),
          .directory_removed = entry.directory_removed()};
}

Task<Result<uint64_t>> EmptyTrashAt(Shared& shared, std::string path, api_internal::WorkPtr work) {
  CO_TRY_ASSIGN(const InodeId directory, co_await WalkToLiveDirectory(shared, path));
  // This client may still have asynchronous removals in flight. Flush them, so that their timestamps precede the cutoff
  // time that is read below.
  CO_TRY(co_await shared.engine->FsyncDir(shared.cred, directory));
  pb::EmptyTrashRequest request;
  request.set_inode(directory.value);
  request.set_before_ns(shared.engine->Clock());
  uint64_t refused = 0;
  for (bool parents = false;;) {
    CO_TRY(CheckWanted(*work));
    CO_TRY_ASSIGN(const pb::EmptyTrashResponse part, co_await shared.engine->EmptyTrash(shared.cred, request));
    work->files += part.names();
    work->bytes += part.bytes();
    refused += part.refused();
    parents |= part.more_parents();
    *request.mutable_from() = part.next();
    if (part.has_next()) continue;
    // A name that remains in the trash needs its removed parent directories, which may be in another directory's trash.
    // So delete those parents in a second pass, and only if no deletion was refused.
    if (refused > 0 || !std::exchange(parents, false)) break;
    request.set_parents(true);
  }
  if (refused == 0) co_return work->files.load();
  co_return Fail(ErrorCode::kAccessDenied, "no permission to delete " + std::to_string(refused) + " of " +
                                               std::to_string(refused + work->files) + " names in the trash of " +
                                               path + ": their owners or the superuser can");
}

}  // namespace

FsStatus FileSystem::ListTrash(std::string_view directory, const std::function<bool(const TrashEntry&)>& each) {
  const api_internal::LongCall call;
  const auto work = std::make_shared<api_internal::Work>();
  const Result<InodeId> inode = shared_->Run(WalkToLiveDirectory(*shared_, std::string(directory)));
  if (!inode) return Failed(inode);
  pb::ListTrashRequest request;
  request.set_inode(inode->value);
  for (;;) {
    const Result<pb::ListTrashResponse> part = shared_->Run(ListTrashPart(*shared_, request), work);
    if (!part) return Failed(part);
    for (const pb::TrashEntry& entry : part->entries()) {
      if (each && !each(ToTrashEntry(entry))) return {};
      ++work->files;
    }
    if (!part->has_next()) return {};
    *request.mutable_from() = part->next();
  }
}

FsResult<uint64_t> FileSystem::EmptyTrash(std::string_view directory) {
  const auto work = std::make_shared<api_internal::Work>();
  return api_internal::ToFsResult(shared_->Run(EmptyTrashAt(*shared_, std::string(directory), work), work));
}

}  // namespace shoal

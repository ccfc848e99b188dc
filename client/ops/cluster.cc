// The methods of Engine that concern all files or the whole cluster: flushing and syncing everything, and
// administration.
#include "client/ops/engine_impl.h"
#include "common/proto/check.pb.h"
#include "common/proto/copies.pb.h"
#include "common/proto/mode.pb.h"

namespace shoal::client {
namespace {

// Resolves `path` from the root of the file system, without following symbolic links.
Task<Result<InodeId>> FindByPath(Engine& engine, const Cred& cred, std::string_view path) {
  InodeId at = kRootInode;
  while (!path.empty()) {
    const std::string_view name = path.substr(0, path.find('/'));
    path.remove_prefix(std::min(name.size() + 1, path.size()));
    if (name.empty()) continue;
    CO_TRY_ASSIGN(const Attr found, co_await engine.Lookup(cred, at, name));
    at = found.inode;
  }
  co_return at;
}

}  // namespace

Task<Status> Engine::FlushAll() {
  CO_TRY(co_await impl_->writer.FlushAll());
  co_await impl_->core.session.EarlyAnswered();
  co_return Status{};
}

Task<Status> Engine::SyncAll(const Cred& cred, InodeId top) {
  Core& core = impl_->core;
  const uint64_t errors = core.write_errors.value();
  const Status flushed = co_await impl_->writer.FlushAll();  // if one file is stuck, still sync the others
  co_await impl_->early.calls().Reviewed();
  Task<Status> sync = top ? impl_->sync_all.SyncTree(cred, top) : impl_->sync_all.Sync(cred);
  const Status synced = co_await sync;
  CO_TRY(flushed);
  if (synced && impl_->early.calls().IsReviewing()) co_return co_await SyncAll(cred, top);
  // Like syncfs(2), report once the write errors that occurred before this call, unless a program has already been
  // given them.
  const bool counts = !top && (synced || synced.error().code == ErrorCode::kIo);
  const bool is_news = counts && std::exchange(core.errors_at_sync, core.write_errors.value()) != errors;
  CO_TRY(synced);
  CO_TRY(impl_->succession.ReportLoss(&JournalHead::lost_changes));
  if (core.write_errors.value() != errors || (is_news && core.HasUnheardErrors())) {
    co_return Fail(ErrorCode::kIo,
                   "some data could not be written: the next fsync or close of the files returns the error");
  }
  co_return Status{};
}

Task<Status> Engine::SyncOwn(Duration patience) {
  CO_TRY(co_await impl_->own_sync.Sync(root(), patience));
  if (!impl_->early.calls().IsReviewing()) co_return Status{};
  co_await impl_->early.calls().Reviewed();
  co_return co_await impl_->own_sync.Sync(root(), patience);
}

bool Engine::HasUnsynced() const {
  const Core& core = impl_->core;
  return HasUnwritten() || !core.unsynced.empty() || core.unstable > 0 || core.session.HasUnsynced();
}

bool Engine::HasUnwritten() const {
  return impl_->core.session.HasEarly() || impl_->early.calls().IsReviewing() ||
         std::ranges::any_of(impl_->core.to_write, [](const StatePtr& state) { return !state->IsClean(); });
}

Task<Result<pb::ClusterStatusResponse>> Engine::ClusterStatus() {
  pb::ClusterStatusRequest request;
  request.set_without_lists(true);
  Result<pb::ClusterStatusResponse> response =
      co_await impl_->core.session.CallPlain<pb::ClusterStatusResponse>(pb::CLUSTER_STATUS, request);
  co_return response;
}

Task<Result<pb::ListServersResponse>> Engine::ListServers() {
  pb::ListServersRequest request;
  request.set_without_disks(true);
  Result<pb::ListServersResponse> response =
      co_await impl_->core.session.CallPlain<pb::ListServersResponse>(pb::LIST_SERVERS, request);
  co_return response;
}

Task<Result<pb::StatPathResponse>> Engine::StatPath(const Cred& cred, std::string_view path, InodeId inode,
                                                    uint64_t first_index, uint32_t max_chunks) {
  pb::StatPathRequest request;
  request.set_path(path.data(), path.size());
  request.set_inode(inode.value);
  request.set_first_index(first_index);
  request.set_max_chunks(max_chunks);
  Result<pb::StatPathResponse> response =
      co_await impl_->core.session.Call<pb::StatPathResponse>(pb::STAT_PATH, request, cred, CallKind::kRead);
  if (!response && response.error().code == ErrorCode::kNotFound && path.contains(kSnapshotListName)) {
    const Result<InodeId> found = co_await FindByPath(*this, cred, path);
    if (found) co_return co_await StatPath(cred, std::string_view(), *found, first_index, max_chunks);
  }
  co_return response;
}

Task<Result<pb::FsckResponse>> Engine::Fsck(const pb::FsckRequest& request) {
  pb::FsckRequest sent = request;
  Result<pb::FsckResponse> response = co_await impl_->core.session.CallPlain<pb::FsckResponse>(pb::FSCK, sent);
  co_return response;
}

Task<Result<pb::ScrubResponse>> Engine::Scrub(const pb::ScrubRequest& request) {
  pb::ScrubRequest sent = request;
  Result<pb::ScrubResponse> response = co_await impl_->core.session.CallPlain<pb::ScrubResponse>(pb::SCRUB, sent);
  co_return response;
}

Task<Result<pb::SetCopiesResponse>> Engine::SetCopies(const Cred& cred, pb::SetCopiesRequest& request) {
  Result<pb::SetCopiesResponse> response =
      co_await impl_->core.session.Call<pb::SetCopiesResponse>(pb::SET_COPIES, request, cred, CallKind::kRead);
  // The metaserver does not recall this client's lease for this change, so mark the cached attributes as outdated here.
  if (request.copies()) impl_->core.leases.Changed(InodeId(request.inode()));
  co_return response;
}

Task<Result<pb::SetModeResponse>> Engine::SetMode(const pb::SetModeRequest& request) {
  pb::SetModeRequest sent = request;
  Result<pb::SetModeResponse> response =
      co_await impl_->core.session.CallPlain<pb::SetModeResponse>(pb::SET_MODE, sent);
  co_return response;
}

}  // namespace shoal::client

// The operations on the whole cluster.
#include "client/ops/engine_impl.h"
#include "common/proto/check.pb.h"
#include "common/proto/copies.pb.h"
#include "common/proto/mode.pb.h"

namespace shoal::client {

Task<Status> Engine::SyncAll(const Cred& cred) {
  uint64_t errors = impl_->core.write_errors.value();
  co_await impl_->writer.FlushAll();
  CO_TRY(co_await impl_->sync_all.Sync(cred));
  if (impl_->core.write_errors.value() != errors) {
    co_return Fail(ErrorCode::kIo,
                   "some data could not be written: the next fsync or close of the files returns the error");
  }
  co_return Status{};
}

Task<Result<pb::ClusterStatusResponse>> Engine::ClusterStatus() {
  pb::ClusterStatusRequest request;
  Result<pb::ClusterStatusResponse> response =
      co_await impl_->core.session.CallPlain<pb::ClusterStatusResponse>(pb::CLUSTER_STATUS, request);
  co_return response;
}

Task<Result<pb::ListServersResponse>> Engine::ListServers() {
  pb::ListServersRequest request;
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
  if (request.copies()) impl_->core.leases.Changed(InodeId(request.inode()));  // it is not recalled for that
  co_return response;
}

Task<Result<pb::SetModeResponse>> Engine::SetMode(const pb::SetModeRequest& request) {
  pb::SetModeRequest sent = request;
  Result<pb::SetModeResponse> response =
      co_await impl_->core.session.CallPlain<pb::SetModeResponse>(pb::SET_MODE, sent);
  co_return response;
}

}  // namespace shoal::client

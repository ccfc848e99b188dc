// DROP_REPLICA: deletes the replica instance that the metaserver names. With `keep_file`, only takes it out of service.
#include "chunkserver/ops/completion.h"
#include "chunkserver/ops/service.h"
#include "common/base/fault_point.h"
#include "common/base/log.h"

namespace shoal {

Task<Result<pb::DropReplicaResponse>> Service::DropReplica(const pb::DropReplicaRequest& message, SyncBarrier*) {
  pb::DropReplicaResponse response;
  if (message.instance() == 0) co_return Fail(ErrorCode::kInvalidArgument, "the request does not name an instance");
  const auto making = copying_.find({ChunkId{message.chunk()}, InstanceId{message.instance()}});
  const bool unfinished = making != copying_.end();
  if (unfinished) making->second = true;
  if (unfinished && !message.keep_file())
    co_return Fail(ErrorCode::kNotReady, "the replica is still being created: try again");
  auto replica = node_.store->Find(ChunkId{message.chunk()}, InstanceId{message.instance()});
  if (!replica && !unfinished && message.keep_file())
    co_return Fail(ErrorCode::kNoReplica, "this server has no such replica");
  response.set_absent(!replica);
  if (!replica) co_return response;
  response.set_usable(replica->Check(ReplicaUse::kRecall).has_value());
  response.set_failed(replica->disk.failed());
  if (message.keep_file()) {
    if (replica->SetAside(ChunkVersion{message.version()})) node_.store->trust().Review(*replica);
    co_return response;
  }
  FAULT_POINT("delete:dropping");
  const bool packed = replica->disk.packs().Has({replica->chunk, replica->instance});
  Completion done(loop_);
  node_.store->Drop(replica, [done](const Status& dropped) { done.Set(dropped); });
  OneShot<Status>& shot = done.shot();
  CO_TRY(co_await shot);
  FAULT_POINT("delete:dropped");
  // Log the deletion of a small replica only at debug level, as there can be millions of them.
  const LogLevel level = packed ? LogLevel::kDebug : LogLevel::kInfo;
  if (LogEnabled(level)) {
    LogLine(level, fmt::format("deleted chunk {:016x} version {} instance {:x}", message.chunk(), message.version(),
                               message.instance()));
  }
  co_return response;
}

}  // namespace shoal

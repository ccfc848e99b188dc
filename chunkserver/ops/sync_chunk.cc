// SYNC_CHUNK and SYNC_REPLICAS: what was written is on the disk when they are answered.
#include <fmt/format.h>

#include "chunkserver/ops/service.h"
#include "common/base/fault_point.h"
#include "common/base/limits.h"

namespace shoal {
namespace {

// Syncs under way together; the first error counts.
struct Gathered {
  explicit Gathered(EventLoop& loop) : done(loop) {}
  size_t left = 0;
  Status status;
  WaitList done;

  void One(const Status& result) {
    if (!result && status) status = result;
    if (--left == 0) done.WakeAll();
  }
};

Task<void> SyncInto(EventLoop& loop, ReplicaStore& store, std::shared_ptr<Replica> replica, ChunkVersion version,
                    Requester who, std::shared_ptr<Gathered> gathered) {
  OnQueue sync(loop, replica->disk.work().ToSync(who),
               [&store, &replica, version] { return store.syncer().Sync(replica, version); });
  Status status = co_await sync;
  gathered->One(status);
}

Task<void> SyncDiskInto(EventLoop& loop, ReplicaStore& store, Disk& disk, std::shared_ptr<Gathered> gathered) {
  OnQueue sync(loop, disk.syncs(), [&store, &disk] { return store.SyncAll(disk); });
  Status status = co_await sync;
  gathered->One(status);
}

}  // namespace

Task<void> Service::SyncChunk(Request request) {
  pb::SyncChunkRequest message;
  Status ok = request.Parse(message);
  const Requester who = RequesterOf(*request.connection(), message.origin());
  std::vector<std::shared_ptr<Replica>> replicas;
  for (int i = 0; ok && i < message.chunks_size(); ++i) {
    const auto& one = message.chunks(i);
    std::shared_ptr<Replica> replica;
    ok = FindFor(request, one, false, &replica);
    if (!ok) break;
    ok = co_await EnsureLoaded(replica, who);
    if (!ok) break;
    ok = replica->Check(ReplicaUse::kConfirm, ChunkVersion{one.version()});
    replicas.push_back(std::move(replica));
  }
  if (!ok) {
    request.AnswerError(ok.error());
    co_return;
  }
  FAULT_POINT("fsync:syncing");
  auto gathered = std::make_shared<Gathered>(loop_);
  gathered->left = replicas.size();
  for (size_t i = 0; i < replicas.size(); ++i) {
    const ChunkVersion version{message.chunks(static_cast<int>(i)).version()};
    Task<void> one = SyncInto(loop_, *node_.store, replicas[i], version, who, gathered);
    tasks_.Spawn(std::move(one));
  }
  while (gathered->left > 0) co_await gathered->done.Wait();
  if (gathered->status) gathered->status = node_.lease.Check(node_.metrics);
  if (gathered->status) {
    FAULT_POINT("fsync:synced");
    request.Answer(pb::SyncChunkResponse());
  } else {
    request.AnswerError(gathered->status.error());
  }
}

Task<void> Service::SyncReplicas(Request request) {
  auto gathered = std::make_shared<Gathered>(loop_);
  gathered->left = node_.store->disks().size();
  for (const auto& disk : node_.store->disks()) {
    Task<void> one = SyncDiskInto(loop_, *node_.store, *disk, gathered);
    tasks_.Spawn(std::move(one));
  }
  while (gathered->left > 0) co_await gathered->done.Wait();
  pb::SyncReplicasResponse response;
  for (const auto& disk : node_.store->disks()) {
    for (pb::ReplicaReport& report : node_.store->trust().InDoubt(*disk, kMaxInDoubt))
      *response.add_in_doubt() = std::move(report);
  }
  if (gathered->status) {
    request.Answer(response);
  } else {
    request.AnswerError(gathered->status.error());
  }
}

}  // namespace shoal

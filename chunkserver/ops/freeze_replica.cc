// FREEZE_REPLICA: the first step of a chunk's recovery or erasure coding. Makes the replica refuse writes until
// SET_VERSION, and reports its state to the metaserver.
#include <fmt/format.h>

#include "chunkserver/ops/building.h"
#include "chunkserver/ops/service.h"
#include "common/base/fault_point.h"
#include "common/erasure/stripe.h"

namespace shoal {
namespace {

// Reads the replica's checksum table. Call on a disk thread. A recovery can ignore an error here, because SET_VERSION
// will run into the same problem.
Result<std::vector<uint64_t>> FrozenTable(Replica& replica, ReplicaFile& file) {
  std::shared_lock io(replica.io);
  return file.ReadTable();
}

void DescribeForCoding(std::span<const uint64_t> table, pb::Coding* coding) {
  coding->set_blocks(static_cast<uint32_t>(TrimTable(table).size()));
  coding->set_table_digest(TableDigest(table));
}

// Returns an error unless the server has room for a write of the maximum size to `replica`. A null `replica` means that
// the write would create it.
Status CheckRoomToWrite(ReplicaStore& store, const Replica* replica) {
  if (!replica) {
    TRY(store.ChooseDisk(kMaxIo, UseReserve::kNone));
    return {};
  }
  TRY(replica->disk.CheckSpace(kMaxIo, UseReserve::kNone));
  return replica->disk.CheckInodeFor(*replica);
}

// Fills `response` with the replica's state. `noted` is the number of its last write as recorded on disk, which is
// reported if this process does not know that number from memory.
Status DescribeFrozen(Replica& replica, const ReplicaFile& file, uint64_t noted, pb::FreezeReplicaResponse& response) {
  TRY(replica.Check(ReplicaUse::kRecover));
  const Replica::Position position = replica.position();
  response.set_exists(true);
  response.set_version(replica.version().value);
  response.set_applied(position.known ? position.applied : noted);
  response.set_known(position.known);
  response.set_damaged(replica.Is(Standing::kDamaged));
  response.set_read_only(replica.disk.read_only());
  const std::optional<Suspects::Sign> sign = replica.disk.history().suspects().Find(replica.name());
  response.set_suspect(sign.has_value());
  response.set_torn(sign == Suspects::Sign::kTorn);
  if (sign == Suspects::Sign::kContent) response.set_snapshot_ns(replica.disk.history().snapshot_ns());
  response.set_in_doubt(file.in_doubt() || response.suspect());
  // For a replica that may be an old copy, `rebooted` has another meaning: there is stronger evidence against the
  // replica than its file's timestamps.
  response.set_rebooted(sign && !response.torn() ? *sign == Suspects::Sign::kContent : file.rebooted());
  return {};
}

}  // namespace

Task<Result<pb::FreezeReplicaResponse>> Service::FreezeReplica(const pb::FreezeReplicaRequest& message, SyncBarrier*) {
  pb::FreezeReplicaResponse response;
  for (std::string& address : node_.unreached.addresses()) response.add_unreachable(std::move(address));
  ChunkId chunk{message.chunk()};
  InstanceId instance{message.instance()};
  auto replica = node_.store->Find(chunk, instance);
  if (!replica) {
    node_.create_floor.Raise(chunk, message.lease());
    // A write may have created the replica before the line above forbade that.
    replica = node_.store->Find(chunk, instance);
  }
  const Status room = CheckRoomToWrite(*node_.store, replica.get());
  response.set_full(!room);
  response.set_failed(replica ? replica->disk.failed() : !room && room.error().code == ErrorCode::kIo);
  if (!replica) co_return response;
  Status loaded = co_await EnsureLoaded(replica);
  if (!loaded) co_return Fail(std::move(loaded).error());
  CO_TRY(replica->Check(ReplicaUse::kRecover));
  // Erasure coding will delete all replicas of the chunk. Make sure that a write under an old grant can't create this
  // one again.
  if (message.for_coding()) node_.create_floor.Raise(chunk, message.lease());
  CO_TRY(replica->Freeze(ChunkVersion{message.version()}, message.lease()));
  co_await WaitIdle(replica);
  FAULT_POINT("version-raise:frozen");
  if (replica->Is(Standing::kUnwritten)) {
    // The write that would have created the replica's file was never applied. Forget the replica, or it would block a
    // later copy of the chunk to this server.
    node_.create_floor.Raise(chunk, message.lease());
    node_.store->Forget(replica);
    co_return response;
  }
  // Only the open file knows whether a crash may have lost writes. It may have been closed during the wait, so reopen
  // it if needed.
  Result<std::shared_ptr<ReplicaFile>> file = co_await OpenFor(replica, Content());
  if (!file) co_return Fail(std::move(file).error());
  // If the number of the replica's last write is known, the metaserver can compare replicas by that number. Otherwise
  // it needs a digest of the checksum table.
  const bool known = replica->position().known;
  if (!known || message.for_coding() || message.want_digest()) {
    OnQueue read(loop_, replica->disk.work().For(replica->chunk), [&] { return FrozenTable(*replica, **file); });
    const Result<std::vector<uint64_t>> table = co_await read;
    if (table && !known) response.set_table_digest(DigestOfEntries(*table));
    if (table && message.want_digest()) response.set_digest(KnownDigestOf(*table));
    if (table && message.for_coding()) DescribeForCoding(*table, response.mutable_table());
    // Erasure coding can't go on without the table, so record the damage now. A recovery would not find it: it does not
    // read the tables of replicas that have applied the same writes.
    if (!table && message.for_coding() && IsBadReplica(table.error().code))
      node_.store->trust().Judge(replica, table.error());
  }
  OnQueue look(loop_, replica->disk.work().For(replica->chunk),
               [&] { return node_.store->trust().LastNoted(*replica, **file); });
  const uint64_t noted = co_await look;
  CO_TRY(DescribeFrozen(*replica, **file, noted, response));
  co_return response;
}

}  // namespace shoal

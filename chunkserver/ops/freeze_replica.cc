// FREEZE_REPLICA: the first step of a recovery, or of coding. Nothing is written from here to SET_VERSION.
#include <fmt/format.h>

#include "chunkserver/ops/building.h"
#include "chunkserver/ops/service.h"
#include "common/base/fault_point.h"
#include "common/erasure/stripe.h"

namespace shoal {
namespace {

// On a disk thread. Whatever is wrong with the table SET_VERSION finds again.
Result<std::vector<uint64_t>> FrozenTable(Replica& replica, ReplicaFile& file) {
  std::shared_lock io(replica.io);
  return file.ReadTable();
}

void DescribeForCoding(std::span<const uint64_t> table, pb::Coding* coding) {
  coding->set_blocks(static_cast<uint32_t>(TrimTable(table).size()));
  coding->set_table_digest(TableDigest(table));
}

// For the largest write; `replica` is null where that would make it.
Status CheckRoomToWrite(ReplicaStore& store, const Replica* replica) {
  if (!replica) {
    TRY(store.ChooseDisk(kMaxIo, UseReserve::kNone));
    return {};
  }
  TRY(replica->disk.CheckSpace(kMaxIo, UseReserve::kNone));
  return replica->disk.CheckInodeFor(*replica);
}

// `noted`: its last write, as far as the disk tells.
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
  response.set_in_doubt(file.in_doubt() || response.suspect());
  // Of a suspect it says whether more than the times of its file speak against it.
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
    replica = node_.store->Find(chunk, instance);  // a first write may have come in between
  }
  const Status room = CheckRoomToWrite(*node_.store, replica.get());
  response.set_full(!room);
  response.set_failed(replica ? replica->disk.failed() : !room && room.error().code == ErrorCode::kIo);
  if (!replica && response.failed() && !message.knows_failed()) co_return Fail(room.error());
  if (!replica) co_return response;
  Status loaded = co_await EnsureLoaded(replica);
  if (!loaded) co_return Fail(std::move(loaded).error());
  CO_TRY(replica->Check(ReplicaUse::kRecover));
  // Coding is going to drop all replicas, and then an old grant must not make them anew.
  if (message.for_coding()) node_.create_floor.Raise(chunk, message.lease());
  CO_TRY(replica->Freeze(ChunkVersion{message.version()}, message.lease()));
  co_await WaitIdle(replica);
  FAULT_POINT("version-raise:frozen");
  if (replica->Is(Standing::kUnwritten)) {
    // Its first write never came to be applied. Kept, it would stand in the way of a copy.
    node_.create_floor.Raise(chunk, message.lease());
    node_.store->Forget(replica);
    co_return response;
  }
  // The file knows whether it is in doubt, and may have been closed meanwhile.
  Result<std::shared_ptr<ReplicaFile>> file = co_await OpenFor(replica, Content());
  if (!file) co_return Fail(std::move(file).error());
  const bool known = replica->position().known;  // then the number of its last write says what it has
  if (!known || message.for_coding() || message.want_digest()) {
    OnQueue read(loop_, replica->disk.work().For(replica->chunk), [&] { return FrozenTable(*replica, **file); });
    const Result<std::vector<uint64_t>> table = co_await read;
    if (table && !known) response.set_table_digest(DigestOfEntries(*table));
    if (table && message.want_digest()) response.set_digest(KnownDigestOf(*table));
    if (table && message.for_coding()) DescribeForCoding(*table, response.mutable_table());
    // A recovery of replicas that have the same writes would not look at it.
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

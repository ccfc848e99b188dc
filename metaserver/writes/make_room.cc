#include "metaserver/writes/make_room.h"

#include <algorithm>

#include "metaserver/placement/replica_list.h"
#include "metaserver/recovery/replica_copy.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/room.h"

namespace shoal::meta {

Task<Result<pb::ChunkRecord>> RoomMaker::RecordOfChunk(ChunkId chunk) {
  CO_TRY_ASSIGN(const auto record, co_await driver_.Read<pb::ChunkRecord>(ChunkKey(chunk)));
  if (!record) co_return Fail(ErrorCode::kNotFound, fmt::format("chunk {:016x} no longer exists", chunk.value));
  co_return *record;
}

// Fails if too few servers, among the chunk's current holders and possible new ones, can take writes. This keeps a full
// cluster from running a recovery, which raises the chunk's version, for every refused write.
Status RoomMaker::CheckWorthTrying(const pb::ChunkRecord& record) {
  const uint32_t min_copies = servers_.MinCopies(record.copies());
  const std::vector<ServerId> members = HoldersOf(record);
  size_t found = PlaceNeeded(servers_, members, min_copies).size();
  for (ServerId member : members)
    found += !servers_.IsDead(member.value) && TakesWrites(*servers_.registry().Find(member));
  return found >= min_copies ? Status() : Fail(WhyNoRoom(servers_, found, min_copies));
}

Task<Status> RoomMaker::CopyToSpare(ChunkId chunk) {
  ReplicaCopy copy;
  copy.chunk = chunk;
  CO_TRY_ASSIGN(copy.record, co_await RecordOfChunk(chunk));
  std::vector<ServerId> spare = servers_.PlaceCopy(chunk, HoldersOf(copy.record));
  if (spare.empty()) spare = PlaceNeeded(servers_, HoldersOf(copy.record), 1);
  const auto may_free = [this](ServerId server) { return MayFreeRoom(servers_.registry().Find(server)); };
  if (spare.empty() && std::ranges::any_of(HoldersOf(copy.record), may_free))
    co_return Fail(ErrorCode::kNotEnoughServers, "the chunkservers are freeing the space of deleted files");
  // No other server can take the chunk, so report kNoSpace. The chunk's current servers have just said that they are
  // full, although their heartbeats may not show it yet.
  if (spare.empty())
    co_return Fail(ErrorCode::kNoSpace, fmt::format("no other chunkserver has room for chunk {:016x}", chunk.value));
  copy.target = spare[0].value;
  if (!copier_.ChooseSource(0, &copy)) co_return Fail(ErrorCode::kUnavailable, "no live replica to copy from");
  auto number = [&](View& view) -> Status {
    TRY_ASSIGN(copy.instance, view.NewInstanceId());
    return {};
  };
  CO_TRY(co_await driver_.Execute(number));
  copier_.Begin(copy);
  Status done = co_await copier_.MakeCopy(&copy);
  if (done) done = co_await copier_.TakeInByRecovery(&copy, InstanceId(), true);
  copier_.End(copy);
  servers_.picker().NoteCopy(chunk, ServerId(copy.target), done.has_value());
  if (done) co_return done;
  CO_TRY(co_await copier_.DiscardCopy(&copy));
  co_return Fail(ErrorCode::kNotReady, fmt::format("chunk {:016x} could not be copied to {}: {}", chunk.value,
                                                   servers_.NameOf(copy.target), ToString(done.error())));
}

Task<Status> RoomMaker::MakeRoom(RecoveryRequest request) {
  CO_TRY_ASSIGN(const pb::ChunkRecord record, co_await RecordOfChunk(request.chunk));
  // Check for enough space only if the writer failed on the chunk's current version. If there is a newer version, the
  // writer has not tried its replicas yet, and they may have room.
  if (record.version() <= request.version) {
    CO_TRY(CheckWorthTrying(record));
  }
  bool cramped = false;
  request.no_space = true;
  CO_TRY(co_await recovery_.Recover(request, &cramped));
  if (!cramped) co_return Status();
  co_return co_await CopyToSpare(request.chunk);
}

Task<Status> RoomMaker::RecoverForWriter(RecoveryRequest request, ErrorCode reason) {
  if (reason == ErrorCode::kNoSpace) co_return co_await MakeRoom(request);
  if (reason == ErrorCode::kOverloaded) {
    CO_TRY_ASSIGN(const pb::ChunkRecord record, co_await RecordOfChunk(request.chunk));
    auto is_starved = [&](ServerId server) { return IsStarved(servers_.registry().Find(server)); };
    if (std::ranges::none_of(HoldersOf(record), is_starved)) co_return Status();
  }
  co_return co_await recovery_.Recover(request);
}

}  // namespace shoal::meta

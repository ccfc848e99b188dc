#include "metaserver/chunks/make_room.h"

#include <algorithm>

#include "metaserver/chunks/replica_copy.h"
#include "metaserver/chunks/room.h"

namespace shoal::meta {
namespace {

Task<Result<pb::ChunkRecord>> RecordOfChunk(ChunkState& state, ChunkId chunk) {
  pb::ChunkRecord found;
  auto look = [&](View& view) -> Status {
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
    if (!record) return Fail(ErrorCode::kNotFound, fmt::format("chunk {:016x} no longer exists", chunk.value));
    found = *record;
    return {};
  };
  CO_TRY(co_await RunOp(state, look, CommitLevel::kLogged));
  co_return found;
}

std::vector<ServerId> HoldersOf(const pb::ChunkRecord& record) {
  std::vector<ServerId> servers;
  for (const pb::ReplicaRecord& r : record.replicas()) servers.emplace_back(r.server());
  return servers;
}

// In a full cluster no version is raised for each write that is refused.
Status CheckWorthTrying(ChunkState& state, const pb::ChunkRecord& record) {
  const uint32_t min_copies = state.MinCopies(record.copies());
  const std::vector<ServerId> members = HoldersOf(record);
  size_t found = PlaceNeeded(state, members, min_copies).size();
  for (ServerId member : members) found += !state.IsDead(member.value) && TakesWrites(*state.registry.Find(member));
  return found >= min_copies ? Status() : Fail(WhyNoRoom(state, found, min_copies));
}

Task<Status> CopyToSpare(ChunkState& state, ChunkId chunk) {
  ReplicaCopy copy;
  copy.chunk = chunk;
  CO_TRY_ASSIGN(copy.record, co_await RecordOfChunk(state, chunk));
  const std::vector<ServerId> spare = PlaceNeeded(state, HoldersOf(copy.record), 1);
  // The members have told it in the recovery; their heartbeats may not have yet.
  if (spare.empty())
    co_return Fail(ErrorCode::kNoSpace, fmt::format("no other chunkserver has room for chunk {:016x}", chunk.value));
  copy.target = spare[0].value;
  if (!ChooseSource(state, 0, &copy)) co_return Fail(ErrorCode::kUnavailable, "no live replica to copy from");
  auto number = [&](View& view) -> Status {
    TRY_ASSIGN(copy.instance, view.NewInstanceId());
    return {};
  };
  CO_TRY(co_await RunOp(state, number, CommitLevel::kLogged));
  state.in_flight.insert(copy.instance);
  Status done = co_await MakeCopy(state, &copy);
  if (done) done = co_await TakeInByRecovery(state, &copy, InstanceId(), true);
  state.in_flight.erase(copy.instance);
  if (done) co_return done;
  CO_TRY(co_await DiscardCopy(state, &copy));
  co_return Fail(ErrorCode::kNotReady, fmt::format("chunk {:016x} could not be copied to {}: {}", chunk.value,
                                                   state.NameOf(copy.target), ToString(done.error())));
}

Task<Status> MakeRoom(ChunkState& state, RecoveryRequest request) {
  CO_TRY_ASSIGN(const pb::ChunkRecord record, co_await RecordOfChunk(state, request.chunk));
  if (record.version() <= request.version) {  // else the writer has not tried the chain as it is now
    CO_TRY(CheckWorthTrying(state, record));
  }
  bool cramped = false;
  request.no_space = true;
  CO_TRY(co_await state.recovery->Recover(request, &cramped));
  if (!cramped) co_return Status();
  co_return co_await CopyToSpare(state, request.chunk);
}

}  // namespace

Task<Status> RecoverForWriter(ChunkState& state, RecoveryRequest request, ErrorCode reason) {
  if (reason == ErrorCode::kNoSpace) co_return co_await MakeRoom(state, request);
  if (reason == ErrorCode::kOverloaded) {
    CO_TRY_ASSIGN(const pb::ChunkRecord record, co_await RecordOfChunk(state, request.chunk));
    auto is_starved = [&](ServerId server) { return IsStarved(state.registry.Find(server)); };
    if (std::ranges::none_of(HoldersOf(record), is_starved)) co_return Status();
  }
  co_return co_await state.recovery->Recover(request);
}

}  // namespace shoal::meta

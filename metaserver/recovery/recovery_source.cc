// The first raise of a recovery, which decides what the new version holds.
#include "common/base/test_cap.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/chunkservers.h"

namespace shoal::meta {
namespace {

const size_t kMaxMissingBlocks = TestCap<size_t>(10000, 8);  // chunks

}  // namespace

// Gives the member from which the others are levelled.
Task<Result<Recovery::Member*>> Recovery::RaiseSource(Plan* plan, const RecoveryRequest* request, Member* source) {
  const pb::FreezeReplicaResponse& frozen = source->frozen;
  if (frozen.read_only() || (frozen.failed() && request->extra && !frozen.in_doubt() && !frozen.damaged()))
    co_return co_await RaiseHeir(plan, request->chunk, source);
  const bool untouched = std::exchange(plan->untouched, false);
  co_await RaiseOne(plan, request->chunk, source, nullptr);
  if (!source->raised && source->frozen.damaged() && source->error.code == ErrorCode::kCorrupt) {
    plan->untouched = untouched;  // it refused before it changed anything
    if (missing_blocks_.size() >= kMaxMissingBlocks) missing_blocks_.clear();
    missing_blocks_.insert(request->chunk);
    co_return Fail(ErrorCode::kUnavailable,
                   fmt::format("chunk {:016x} is damaged on server {}: {}", request->chunk.value,
                               source->replica.server(), source->error.message));
  }
  if (!source->raised && source->error.code == ErrorCode::kNoSpace) {
    plan->untouched = untouched;
    co_return Fail(request->for_write ? ErrorCode::kNoSpace : ErrorCode::kUnavailable,
                   fmt::format("chunk {:016x} can't be recovered while the disk of chunkserver {} is full",
                               request->chunk.value, servers_.NameOf(source->replica.server())));
  }
  if (!source->raised) {
    co_return Fail(ErrorCode::kNotReady, fmt::format("recovering chunk {:016x} on server {}: {}", request->chunk.value,
                                                     source->replica.server(), ToString(source->error)));
  }
  co_return source;
}

// A source on a failed disk is only read. Another member, at best a fresh copy, gets its bytes and takes its place.
Task<Result<Recovery::Member*>> Recovery::RaiseHeir(Plan* plan, ChunkId chunk, Member* source) {
  Member* heir = nullptr;
  for (Member& m : plan->members) {
    if (&m != source && !m.left_out && m.frozen.exists()) heir = &m;
  }
  if (heir) {
    plan->untouched = false;
    plan->lost.assign(plan->record.lost_blocks().begin(), plan->record.lost_blocks().end());
    co_await RaiseOne(plan, chunk, heir, source);
  }
  if (!heir || !heir->raised) {
    co_return Fail(
        ErrorCode::kUnavailable,
        fmt::format("chunk {:016x} has yet to be copied off the failed disk of chunkserver {}{}", chunk.value,
                    servers_.NameOf(source->replica.server()), heir ? ": " + heir->error.message : ""));
  }
  source->left_out = true;
  source->error = {ErrorCode::kIo, "its disk has failed"};
  co_return heir;
}

}  // namespace shoal::meta

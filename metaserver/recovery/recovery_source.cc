// Gives the new version to a recovery's source: the replica that decides the content of that version.
#include "common/base/test_cap.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/scheduler/scheduler.h"

namespace shoal::meta {
namespace {

// Limit on the chunks in missing_blocks_, and in stranded_. Each is cleared when it is full.
const size_t kMaxRemembered = TestCap<size_t>(10000, 8);

}  // namespace

// Gives the new version to `source`, the replica chosen to supply the chunk's content. If its disk is failed or full,
// another replica may take its place. Returns the replica that the others then copy from.
Task<Result<Recovery::Member*>> Recovery::RaiseSource(Plan* plan, const RecoveryRequest* request, Member* source) {
  const pb::FreezeReplicaResponse& frozen = source->frozen;
  if (frozen.read_only() || (frozen.failed() && request->extra && !IsInDoubt(source->holds) && !frozen.damaged()))
    co_return co_await RaiseHeir(plan, request, source);
  const bool untouched = std::exchange(plan->untouched, false);
  co_await RaiseOne(plan, request->chunk, source, nullptr);
  if (!source->raised && source->frozen.damaged() && source->error.code == ErrorCode::kCorrupt) {
    plan->untouched = untouched;  // the server refused the request before changing the replica
    if (missing_blocks_.size() >= kMaxRemembered) missing_blocks_.clear();
    missing_blocks_.insert(request->chunk);
    co_return Fail(ErrorCode::kUnavailable,
                   fmt::format("chunk {:016x} is damaged on server {}: {}", request->chunk.value,
                               source->replica.server(), source->error.message));
  }
  if (!source->raised && source->error.code == ErrorCode::kNoSpace) {
    plan->untouched = untouched;
    co_return co_await RaiseHeir(plan, request, source);
  }
  if (!source->raised) {
    co_return Fail(ErrorCode::kNotReady, fmt::format("recovering chunk {:016x} on server {}: {}", request->chunk.value,
                                                     source->replica.server(), ToString(source->error)));
  }
  // If a single-copy chunk is on a server that runs but that others cannot use, ordinary repair would not move it. So
  // ask for a copy on another server, if one can take it.
  const bool trapped =
      plan->members.size() == 1 && plan->record.copies() <= 1 && servers_.IsImpaired(source->replica.server());
  if (trapped && !servers_.Place(HoldersOf(plan->record), 1).empty()) AskForRescue(request->chunk, *source);
  co_return source;
}

// Replaces a source replica whose disk has failed or is too full for a write. Copies its bytes to another replica,
// preferably a newly made one, and returns that replica as the recovery's new source.
Task<Result<Recovery::Member*>> Recovery::RaiseHeir(Plan* plan, const RecoveryRequest* request, Member* source) {
  const ChunkId chunk = request->chunk;
  const bool full = source->error.code == ErrorCode::kNoSpace;
  source->error = full ? Error{ErrorCode::kNoSpace, "its disk is full"} : Error{ErrorCode::kIo, "its disk has failed"};
  Member* heir = nullptr;
  for (Member& m : plan->members) {
    if (&m != source && !m.left_out && m.frozen.exists() && !m.frozen.full()) heir = &m;
  }
  if (heir) {
    plan->untouched = false;
    plan->lost.assign(plan->record.lost_blocks().begin(), plan->record.lost_blocks().end());
    co_await RaiseOne(plan, chunk, heir, source);
  }
  source->left_out = heir && heir->raised;
  if (source->left_out) co_return heir;
  if (!request->extra) AskForRescue(chunk, *source);
  const bool no_room = full && request->for_write && servers_.Place(HoldersOf(plan->record), 1).empty();
  co_return Fail(no_room ? ErrorCode::kNoSpace : ErrorCode::kUnavailable,
                 fmt::format("chunk {:016x} has yet to be copied off chunkserver {}, as {}{}", chunk.value,
                             servers_.NameOf(source->replica.server()), source->error.message,
                             heir ? ": " + heir->error.message : ""));
}

void Recovery::AskForRescue(ChunkId chunk, const Member& source) {
  if (stranded_.size() >= kMaxRemembered) stranded_.clear();
  stranded_[chunk] = InstanceId(source.replica.instance());
  scheduler_.repairs().Add(chunk);
}

InstanceId Recovery::TakeStranded(ChunkId chunk) {
  const auto noted = stranded_.extract(chunk);
  return noted ? noted.mapped() : InstanceId();
}

}  // namespace shoal::meta

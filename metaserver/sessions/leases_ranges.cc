// The part of Leases that lets several clients write one file at once, each its own byte ranges.
//
// A writer's lease is stored as an exclusive one, and a paused member's as a suspended shared one (range_table.h).
// While a file has writers, nobody else has a lease on it, so their writes recall nothing.
//
// Whatever else concerns the file first makes the writers pause. That recall only flushes, and waits for no other
// client. A recall that drops pages may have to answer reads, which need all writers' bytes, so it can only come
// second.
#include <algorithm>

#include "common/proto/lease.pb.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/chunk_hooks.h"

namespace shoal::meta {

Status Leases::PauseWriters(View& view, SessionId waiting, InodeId file, SessionId spared) {
  std::vector<Wanted> writers;
  for (const SessionId writer : ranges_.WritersOf(file)) {
    if (writer != spared) writers.push_back({writer, file, LeaseMode::kShared});
  }
  return writers.empty() ? Status() : NeedRecall(view, waiting, std::move(writers));
}

bool Leases::HasOtherWriter(SessionId session, InodeId file) {
  return std::ranges::any_of(table_.Holders(file), [&](const LeaseHolder& holder) {
    const bool writes = holder.mode == LeaseMode::kExclusive || ranges_.IsMember(holder.session, file);
    return holder.session != session && writes && sessions_.IsOpen(holder.session, file);
  });
}

Result<uint32_t> Leases::GrantRanges(View& view, const pb::AcquireLeaseRequest& request, bool* shared) {
  const SessionId session(request.caller().session());
  const InodeId file(request.inode());
  const pb::AcquireLeaseRequest::Ranges& asked = request.ranges();
  ByteRanges ranges{asked.offset(), asked.length(), asked.stride(), asked.count()};
  if (!ranges.IsValid()) return Fail(ErrorCode::kInvalidArgument, "the ranges of the lease overlap, or are too many");
  const bool is_writer = ranges_.IsWriter(session, file);
  if (!Takes(session) || (asked.adds() && !is_writer)) return 0;
  if (queue_.Blocks(file, session)) return Fail(AwaitOpening(view, session, file).error());
  *shared = *shared || is_writer || HasOtherWriter(session, file);
  ranges.count = *shared ? ranges_.CountFree(session, file, ranges) : 0;
  if (ranges.count == 0) return 0;
  TRY(WaitIfCrowdIsAsked(view, file));
  std::vector<Wanted> caching;  // also the caller, whose cache the other writers will outdate
  for (const LeaseHolder& holder : table_.Holders(file)) {
    if (!ranges_.IsMember(holder.session, file)) caching.push_back({holder.session, file});
  }
  if (!caching.empty()) return Fail(NeedRecall(view, session, std::move(caching)).error());
  if (recalling_.contains(file) || Closed(file, session)) return Fail(AwaitOpening(view, session, file).error());
  // What a dead client has left behind the file's end can be told from the writers' bytes only before they begin.
  if (chunks_ && ranges_.WritersOf(file).empty()) {
    const Status cleared = chunks_->ClearEnd(view, file);
    if (view.abandoned()) return Fail(cleared.error());
    if (!cleared) return 0;
  }
  table_.Set(session, file, LeaseMode::kExclusive);
  watched_.erase(session);
  ranges_.Add(session, file, ranges);
  return ranges.count;
}

}  // namespace shoal::meta

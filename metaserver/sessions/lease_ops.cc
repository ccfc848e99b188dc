// Handles ACQUIRE_LEASE, DELAY_RECALL, and LIST_LEASES, which serves diagnostic commands.
#include <sys/stat.h>

#include <algorithm>

#include "common/base/limits.h"
#include "common/proto/lease.pb.h"
#include "metaserver/db/commit.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/key_root.h"
#include "metaserver/namespace/xattrs.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/call_info.h"
#include "metaserver/txn/chunk_hooks.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {
namespace {
constexpr int kMaxAlone = 4096;
}  // namespace

void Leases::Register() {
  driver_.OnTask(pb::ACQUIRE_LEASE, this, &Leases::Acquire);
  driver_.OnTask(pb::DELAY_RECALL, this, &Leases::Delay);
  driver_.OnTask(pb::LIST_LEASES, this, &Leases::List);
  applier_.Watch(KeyKind::kInode, this);
  sessions_.OnEnded([this](SessionId id) { SessionEnded(id); });
}

Task<Result<TxnId>> Leases::Acquire(CallInfo info, const pb::AcquireLeaseRequest& request,
                                    pb::AcquireLeaseResponse& response) {
  const SessionId session(request.caller().session());
  const InodeId id(request.inode());
  const LeaseMode want = request.exclusive() ? LeaseMode::kExclusive : LeaseMode::kShared;
  // A client discards a lease that it requested before a recall reached it, so granting one could waste its turn every
  // time. A request for an exclusive lease that arrives during a recall from that client is therefore answered after
  // the recall, with no lease. The client then asks again at once.
  bool crossed = false, shared = false;
  auto run = [&](View& view) -> Status {
    // The inode may have been moved out of the client key's root directory while this request waited.
    TRY(CheckInRoot(view, request.caller(), id));
    TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
    if (request.exclusive() && asked_.contains({session, id})) {
      crossed = true;
      return AwaitAnswer(view, {session, id});
    }
    // A client can have a running program open for writing, as when its session had ended and the program started
    // meanwhile. It can't write without this lease.
    if (request.exclusive()) {
      TRY(CheckUnused(view, session, id, FileUse::kExecuting));
    }
    const bool takes_ranges = request.exclusive() && request.has_ranges() && S_ISREG(inode->mode()) && !crossed;
    TRY_ASSIGN(const uint32_t ranges, takes_ranges ? GrantRanges(view, request, &shared) : 0);
    response.set_ranges(ranges);
    const uint64_t keep_below = request.exclusive() && request.append() ? inode->size() : 0;
    TRY_ASSIGN(LeaseMode mode, crossed || ranges ? LeaseMode::kNone : Tell(view, session, id, want, true, keep_below));
    response.set_append(keep_below && mode == LeaseMode::kShared);
    view.ActFor(&request.caller());
    TRY(FillAttrAndXattrs(view, request.caller(), id, *inode, response.mutable_attr()));
    response.mutable_attr()->set_lease(static_cast<uint32_t>(mode));
    response.clear_extents();  // of an attempt before
    const bool has_one_chunk = S_ISREG(inode->mode()) && inode->size() > 0 && inode->size() <= kChunkSize;
    if (chunks_ && mode != LeaseMode::kNone && has_one_chunk && sessions_.IsOpen(session, id) &&
        sessions_.CheckOpened(request.caller(), id, *inode)) {
      TRY(chunks_->OfferExtent(view, request.caller(), id, response.mutable_extents()));
    }
    for (int i = 0; i < std::min(request.alone_size(), kMaxAlone); ++i) {
      if (TakeAlone(session, InodeId(request.alone(i)))) response.add_alone(request.alone(i));
    }
    return {};
  };
  co_return co_await driver_.Execute(run, CommitLevel::kLogged, info.deadline);
}

// A holder of the exclusive lease is never overtaken, since it may have changes that the metaserver does not know.
Task<Result<TxnId>> Leases::Delay(CallInfo, const pb::DelayRecallRequest& request, pb::DelayRecallResponse&) {
  const HolderAndInode lease(SessionId(request.caller().session()), InodeId(request.inode()));
  if (asked_.contains(lease) && table_.Held(lease.first, lease.second) == LeaseMode::kShared) {
    delayed_.insert(lease);
    WakeWaiters(lease);
  }
  co_return TxnId();
}

Task<Result<TxnId>> Leases::List(CallInfo, const pb::ListLeasesRequest& request, pb::ListLeasesResponse& response) {
  auto add = [&](SessionId id, LeaseMode mode, bool recalled) {
    pb::ListLeasesResponse::Holder* holder = response.add_holders();
    const Session* session = sessions_.Find(id);
    holder->set_session(id.value);
    if (session) holder->set_name(session->name);
    if (session) holder->set_host(session->host);
    holder->set_exclusive(mode == LeaseMode::kExclusive);
    holder->set_recalled(recalled);
    holder->set_leases(table_.CountOf(id));
  };
  if (const InodeId id(request.inode()); id) {
    for (const LeaseHolder& holder : table_.Holders(id)) {
      add(holder.session, holder.mode, asked_.contains({holder.session, id}));
    }
  } else {
    for (const auto& [session, state] : sessions_.all()) add(session, LeaseMode::kNone, false);
  }
  response.set_leases(table_.inodes());
  response.set_recalls_total(recalls_.value());
  co_return TxnId();
}

}  // namespace shoal::meta

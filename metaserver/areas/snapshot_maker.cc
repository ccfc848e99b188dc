#include "metaserver/areas/snapshot_maker.h"

#include <fmt/chrono.h>

#include <algorithm>

#include "common/base/fault_point.h"
#include "common/base/limits.h"
#include "common/base/printable.h"
#include "metaserver/areas/area_ops.h"
#include "metaserver/areas/retention.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/events/paths.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/dentry.h"
#include "metaserver/namespace/gates.h"
#include "metaserver/namespace/permission.h"
#include "metaserver/namespace/storage.h"
#include "metaserver/sessions/mode.h"
#include "metaserver/txn/features.h"

namespace shoal::meta {
namespace {

constexpr Duration kPauseTime = 120s, kSyncTime = 60s;
constexpr size_t kSnapshotsInOnePause = 256;
// A snapshot needs the clients that write in its directory to pause, and only one such pause runs at a time. If a
// client is slow to pause while other snapshots wait, the attempt ends after kShortTurn. It gets kLongTurn if the
// request has waited long, or if the other snapshots are stalled too.
constexpr Duration kShortTurn = 500ms, kLongTurn = 10s;
// A snapshot request that has waited this long gets one longer attempt (kLongTurn) to pause the writing clients. With
// the default session timeout (30 s), the session of an unresponsive client has expired by then.
constexpr Duration kStarving = 40s;

// Returns `error` as it should be sent to the client. kTimeout and kUnavailable become kBusy, because clients would
// retry them and never show the message.
Error ForClient(Error error, bool stopping) {
  if (error.code == ErrorCode::kTimeout || error.code == ErrorCode::kUnavailable) error.code = ErrorCode::kBusy;
  if (stopping) error.code = ErrorCode::kNotReady;
  return error;
}

// The most snapshots per user, for users whose client key was lent by a mount. The limit is needed because no quota
// counts snapshot data.
constexpr int kMaxSnapshotsOfUser = 10;

InodeId PathRootOf(const pb::Caller& caller) { return caller.root() ? InodeId(caller.root()) : kRootInode; }

std::string NameOfTime(const Area& area, int64_t now_ns, bool scheduled) {
  const std::string stem =
      fmt::format("{}{:%Y%m%d-%H%M%S}", scheduled ? "auto-" : "", fmt::gmtime(now_ns / 1'000'000'000));
  std::string name = stem;
  for (int i = 2; area.names.contains(name); ++i) name = fmt::format("{}.{}", stem, i);
  return name;
}

}  // namespace

Status CheckSnapshotName(const AreaTable& areas, InodeId area, const std::string& name) {
  if (name.empty() || name == "." || name == "..")
    return Fail(ErrorCode::kInvalidArgument, "a snapshot's name can't be empty, '.' or '..'");
  TRY(CheckName(name));
  const Area* found = areas.Find(area);
  if (!found || !found->names.contains(name)) return {};
  return Fail(ErrorCode::kExists,
              fmt::format("there is a snapshot '{}' already: choose another name", Printable(name)));
}

uint64_t SnapshotMaker::TakenBefore(const Order& order) const {
  const Area* area = areas_.Find(order.directory);
  if (!area || !order.token) return 0;
  const auto found = std::ranges::find_if(area->snapshots, [&](uint64_t number) {
    const pb::SnapshotRecord& record = areas_.snapshots().at(number);
    return record.token() == order.token && record.state() == pb::SnapshotRecord::READY;
  });
  return found == area->snapshots.end() ? 0 : *found;
}

Status SnapshotMaker::Check(View& view, const Order& order) const {
  TRY(CheckMayManage(view, order.caller, order.directory));
  const auto is_users = [&](const auto& one) {
    return one.second.user() == order.caller.uid() && one.second.state() != pb::SnapshotRecord::DELETING;
  };
  if (order.caller.lent() && std::ranges::count_if(areas_.snapshots(), is_users) >= kMaxSnapshotsOfUser)
    return Fail(
        ErrorCode::kTooManyLinks,
        fmt::format("a mount's user can have {} snapshots in all, and each restore or undo leaves one: delete some",
                    kMaxSnapshotsOfUser));
  if (const Area* area = areas_.Find(order.directory); area && area->snapshots.size() >= kMaxSnapshots)
    return Fail(ErrorCode::kTooManyLinks, fmt::format("a directory can have {} snapshots: delete some", kMaxSnapshots));
  return order.name.empty() ? Status() : CheckSnapshotName(areas_, order.directory, order.name);
}

Task<Result<uint64_t>> SnapshotMaker::Take(Order order) {
  while (order.token && tokens_.contains(order.token)) co_await background_.WaitForChange();
  if (const uint64_t number = TakenBefore(order)) co_return number;
  const auto token = tokens_.insert(order.token);
  Pending pending{.order = std::move(order)};
  (void)co_await DiscardUnlisted();  // an abandoned, unfinished snapshot may have the requested name
  auto prepare = [&](View& view) -> Status {
    TRY(Check(view, pending.order));
    TRY(ns_.chunks.CheckCanShare());
    TRY(UseFeature(view, kSnapshotsFeature));
    TRY(MakeArea(ns_, view, pending.order.directory, true));
    view.OnApplied([this](TxnId) { ns_.mode.SetSharesChunks(); });
    return {};
  };
  const Result<TxnId> prepared = co_await ns_.driver.Execute(prepare);
  if (prepared) co_await AwaitPause(&pending);
  else pending.number = Fail(prepared.error());
  if (pending.number) {
    const Status listed = co_await SyncAndList(&pending);
    if (!listed) {
      pending.number = Fail(ForClient(listed.error(), background_.stopping()));
      may_have_abandoned_ = true;
      (void)co_await DiscardUnlisted();
    }
  }
  tokens_.erase(token);
  co_return std::move(pending.number);
}

Task<Status> SnapshotMaker::Flush(pb::Caller caller, InodeId directory) {
  Pending pending{.order = {std::move(caller), directory}, .flush_only = true};
  co_await AwaitPause(&pending);
  CO_TRY(pending.number);
  co_return Status();
}

Task<void> SnapshotMaker::AwaitPause(Pending* pending) {
  pending->number = Fail(ErrorCode::kNotReady, "the metaserver is stopping");
  if (background_.stopping()) co_return;
  pending->queued = Now();
  // The snapshot makes clients flush their writes, which a power cut of the chunkservers could lose before they are
  // synced. So note the current transaction: if a chunkserver may have lost the snapshot's data after this point, the
  // snapshot fails.
  pending->began = ns_.commit.submitted();
  waiting_.push_back(pending);
  if (!std::exchange(working_, true)) background_.Spawn(Work());
  while (!pending->done) co_await background_.WaitForChange();
  if (pending->number) co_return;
  pending->number = Fail(ForClient(pending->number.error(), background_.stopping()));
  if (!pending->blocked_file) co_return;
  // Add the file that blocked the request to the error message. A flush request needs no right to manage the directory,
  // so its caller may not be allowed to see the path. So if such a caller's key is tied to one user (squashed), give
  // only the inode number.
  const pb::Caller& caller = pending->order.caller;
  const InodeId root = pending->flush_only && caller.squashed() ? InodeId() : PathRootOf(caller);
  const std::string file = co_await DescribeFile(ns_.driver, ns_.store, pending->blocked_file, root);
  pending->number.error().message.insert(0, file + ": ");
}

Task<void> SnapshotMaker::Work() {
  co_await background_.loop().Yield();  // let other requests that are due now join the first batch
  bool deferred_next = false;
  while (!waiting_.empty() || !deferred_.empty()) {
    const bool retries = waiting_.empty() || (deferred_next && !deferred_.empty());
    Batch batch;
    std::set<InodeId> directories;
    std::erase_if(retries ? deferred_ : waiting_, [&](Pending* one) {
      const bool joins = batch.size() < kSnapshotsInOnePause && directories.insert(one->order.directory).second;
      if (joins) batch.push_back(one);
      return joins;
    });
    const bool ended = co_await RecordBatch(std::move(batch));
    deferred_next = ended && !retries;
    background_.Changed();
  }
  working_ = false;
}

// Returns how long to wait for clients to pause their writes for the snapshots in `batch`. `blocked` is the number of
// its directories in which a client has not paused yet. The wait is short (kShortTurn) if other snapshots could
// proceed. A client that is merely slow may need longer, so each request eventually gets one long wait (kLongTurn).
Duration SnapshotMaker::TurnOf(const Batch& batch, size_t blocked) const {
  const bool others_can_go = blocked < batch.size() || !waiting_.empty();
  if (blocked == 0 || (!others_can_go && deferred_.empty())) return Duration::max();
  const auto starves = [](const Pending* one) { return !one->had_long_turn && Now() - one->queued > kStarving; };
  return others_can_go && std::ranges::none_of(batch, starves) ? kShortTurn : kLongTurn;
}

Task<bool> SnapshotMaker::RecordBatch(Batch batch) {
  const SteadyTime began = Now();
  std::set<InodeId> directories;
  for (const Pending* one : batch) directories.insert(one->order.directory);
  const auto is_late = [](const Pending* one) {
    return Now() >= std::min(one->order.deadline, one->queued + kPauseTime);
  };
  WritePause::Blockers blockers;
  auto gives_up = [&](const WritePause::Blockers& now) {
    blockers = now;
    const Duration waited = Now() - began;
    // Even if a request is past its deadline, wait kShortTurn, so that the error can name the client that is blocking.
    return waited >= (std::ranges::any_of(batch, is_late) ? kShortTurn : TurnOf(batch, now.size()));
  };
  auto record = [&](View& view) { return Record(view, batch); };
  const bool hold = !std::ranges::all_of(batch, &Pending::flush_only);
  const Result<TxnId> recorded = co_await pause_.Run(std::move(directories), hold, record, gives_up);
  const bool held_up = !recorded && recorded.error().code == ErrorCode::kTimeout && !background_.stopping();
  for (Pending* one : batch) {
    const auto blocker = held_up ? blockers.find(one->order.directory) : blockers.end();
    one->had_long_turn |= Now() - began >= kLongTurn;
    one->done = !held_up || is_late(one);
    if (recorded) {
      one->recorded = *recorded;
    } else if (!one->done) {
      (blocker == blockers.end() ? waiting_ : deferred_).push_back(one);
    } else if (blocker == blockers.end()) {
      one->number = Fail(recorded.error());
    } else {
      one->number = Fail(ErrorCode::kBusy, blocker->second.why);
      one->blocked_file = blocker->second.file;
    }
  }
  co_return !held_up;
}

Task<Status> SnapshotMaker::SyncAndList(const Pending* pending) {
  FAULT_POINT("snapshot:recorded");
  const TreeToSync tree{.top = pending->order.directory,
                        .snapshot = *pending->number,
                        .began = pending->began,
                        .recorded = pending->recorded,
                        .root = PathRootOf(pending->order.caller),
                        .deadline = std::min(pending->order.deadline, Now() + kSyncTime)};
  const Status synced = co_await ns_.chunks.SyncTree(tree);
  auto list = [&](View& view) {
    if (synced) view.MutableSnapshot(tree.snapshot)->set_state(pb::SnapshotRecord::READY);
    return synced;
  };
  const Result<TxnId> listed = co_await ns_.driver.Execute(list, CommitLevel::kDurable);
  syncing_.erase(tree.snapshot);
  CO_TRY(listed);
  FAULT_POINT("snapshot:listed");
  co_return Status();
}

Status SnapshotMaker::Record(View& view, const Batch& batch) {
  uint64_t last = areas_.last_snapshot();
  for (const Pending* one : batch) view.Want<pb::InodeRecord>(InodeKey(one->order.directory));
  for (Pending* one : batch) {
    if (one->flush_only) {
      one->number = 0;
      continue;
    }
    const Order& order = one->order;
    const Area* area = areas_.Find(order.directory);
    Status possible = Check(view, order);
    if (view.abandoned()) return possible;
    if (possible && !area) possible = Fail(ErrorCode::kNotReady, "the directory's settings were changed meanwhile");
    if (!possible) {
      one->number = Fail(possible.error());
      continue;
    }
    Gates gates;
    TRY_ASSIGN(const pb::InodeRecord* directory, NeedInode(view, order.directory));
    TRY_ASSIGN(const pb::InodeRecord* root, NeedInode(view, kRootInode));
    if (order.directory != kRootInode) {
      TRY(AddGates(view, InodeId(directory->parent()), kExecute, kRootInode, &gates));
    }
    one->number = ++last;
    view.OnApplied([this, last](TxnId) { syncing_.insert(last); });
    view.MutableArea(order.directory)->set_newest_snapshot(last);
    view.Put<pb::SnapshotCounter>(SnapshotCounterKey())->set_last(last);
    auto* snapshot = view.Put<pb::SnapshotRecord>(SnapshotKey(last));
    snapshot->set_area(order.directory.value);
    snapshot->set_name(order.name.empty() ? NameOfTime(*area, view.now_ns(), order.scheduled) : order.name);
    snapshot->set_created_ns(view.now_ns());
    snapshot->set_scheduled(order.scheduled);
    if (const pb::SnapshotRecord* before = order.scheduled ? areas_.LastScheduled(*area) : nullptr) {
      snapshot->set_skipped_ns(SkippedAfter({before->created_ns(), before->skipped_ns()},
                                            area->record.schedule().every_ns(), view.now_ns()));
    }
    snapshot->set_token(order.token);
    if (order.caller.lent()) snapshot->set_user(order.caller.uid());
    snapshot->mutable_gates()->Swap(&gates);
    *snapshot->mutable_root_storage() = StorageOf(view, *root);
  }
  return {};
}

Task<Status> SnapshotMaker::DiscardUnlisted() {
  if (!std::exchange(may_have_abandoned_, false)) co_return Status();
  auto discard = [&](View& view) {
    for (const auto& [number, record] : areas_.snapshots()) {
      if (record.state() == pb::SnapshotRecord::SYNCING && !syncing_.contains(number))
        view.MutableSnapshot(number)->set_state(pb::SnapshotRecord::DELETING);
    }
    return Status();
  };
  const Result<TxnId> discarded = co_await ns_.driver.Execute(discard, CommitLevel::kDurable);
  may_have_abandoned_ |= !discarded;
  CO_TRY(discarded);
  co_return Status();
}

}  // namespace shoal::meta

#include "metaserver/areas/snapshot_maker.h"

#include <fmt/chrono.h>

#include <algorithm>

#include "common/base/fault_point.h"
#include "common/base/limits.h"
#include "common/base/printable.h"
#include "metaserver/areas/area_ops.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/namespace/dentry.h"
#include "metaserver/txn/features.h"

namespace shoal::meta {
namespace {

constexpr Duration kPauseTime = 120s, kSyncTime = 60s;
constexpr size_t kSnapshotsInOnePause = 256;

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
  if (const Area* area = areas_.Find(order.directory); area && area->snapshots.size() >= kMaxSnapshots)
    return Fail(ErrorCode::kTooManyLinks, fmt::format("a directory can have {} snapshots: delete some", kMaxSnapshots));
  return order.name.empty() ? Status() : CheckSnapshotName(areas_, order.directory, order.name);
}

Task<Result<uint64_t>> SnapshotMaker::Take(Order order) {
  while (order.token && tokens_.contains(order.token)) co_await background_.WaitForChange();
  if (const uint64_t number = TakenBefore(order)) co_return number;
  const auto token = tokens_.insert(order.token);
  Pending pending{.order = std::move(order)};
  (void)co_await DiscardUnlisted();  // one of them may have the name
  auto prepare = [&](View& view) -> Status {
    TRY(Check(view, pending.order));
    TRY(ns_.chunks.CheckCanShare());
    TRY(UseFeature(view, kSnapshotsFeature, primacy_));
    TRY(MakeArea(ns_, view, pending.order.directory));
    return {};
  };
  pending.number = Fail(ErrorCode::kNotReady, "the metaserver is stopping");
  const Result<TxnId> prepared = co_await ns_.driver.Execute(prepare);
  if (!prepared) {
    pending.number = Fail(prepared.error());
  } else if (!background_.stopping()) {
    waiting_.push_back(&pending);
    if (!std::exchange(working_, true)) background_.Spawn(Work());
    while (!pending.done) co_await background_.WaitForChange();
  }
  tokens_.erase(token);
  co_return std::move(pending.number);
}

Task<void> SnapshotMaker::Work() {
  co_await background_.loop().Yield();  // for others that are due now
  while (!waiting_.empty()) {
    Batch batch;
    std::set<InodeId> directories;
    std::erase_if(waiting_, [&](Pending* one) {
      const bool joins = batch.size() < kSnapshotsInOnePause && directories.insert(one->order.directory).second;
      if (joins) batch.push_back(one);
      return joins;
    });
    Status taken = co_await TakeBatch(&batch);
    if (!taken) {
      // Clients would repeat the request for these, and never say why.
      ErrorCode& code = taken.error().code;
      if (code == ErrorCode::kTimeout || code == ErrorCode::kUnavailable) code = ErrorCode::kBusy;
      if (background_.stopping()) code = ErrorCode::kNotReady;
      (void)co_await SetState(pb::SnapshotRecord::DELETING);
    }
    for (Pending* one : batch) {
      if (!taken) one->number = Fail(taken.error());
      one->done = true;
    }
    background_.Changed();
  }
  working_ = false;
}

Task<Status> SnapshotMaker::TakeBatch(const Batch* batch) {
  CO_TRY(co_await SetState(pb::SnapshotRecord::DELETING));
  // The pause may ask for writes that a power cut of the chunkservers then takes, so doubt counts from before it.
  const TxnId began = ns_.commit.submitted();
  auto record = [&](View& view) { return Record(view, *batch); };
  CO_TRY(co_await pause_.Run(record, Now() + kPauseTime));
  FAULT_POINT("snapshot:recorded");
  CO_TRY_ASSIGN(const TxnId doubt, co_await ns_.chunks.SyncAll(Now() + kSyncTime));
  if (doubt > began) co_return Fail(ErrorCode::kNotReady, "chunkservers may have lost writes meanwhile: try again");
  CO_TRY(co_await SetState(pb::SnapshotRecord::READY));
  FAULT_POINT("snapshot:listed");
  co_return Status();
}

Status SnapshotMaker::Record(View& view, const Batch& batch) {
  uint64_t last = areas_.last_snapshot();
  for (const Pending* one : batch) view.Want<pb::InodeRecord>(InodeKey(one->order.directory));
  for (Pending* one : batch) {
    const Order& order = one->order;
    const Area* area = areas_.Find(order.directory);
    Status possible = Check(view, order);
    if (view.abandoned()) return possible;
    if (possible && !area) possible = Fail(ErrorCode::kNotReady, "the directory's settings were changed meanwhile");
    if (!possible) {
      one->number = Fail(possible.error());
      continue;
    }
    one->number = ++last;
    view.MutableArea(order.directory)->set_newest_snapshot(last);
    view.Put<pb::SnapshotCounter>(SnapshotCounterKey())->set_last(last);
    auto* snapshot = view.Put<pb::SnapshotRecord>(SnapshotKey(last));
    snapshot->set_area(order.directory.value);
    snapshot->set_name(order.name.empty() ? NameOfTime(*area, view.now_ns(), order.scheduled) : order.name);
    snapshot->set_created_ns(view.now_ns());
    snapshot->set_scheduled(order.scheduled);
    snapshot->set_token(order.token);
  }
  return {};
}

Task<Status> SnapshotMaker::DiscardUnlisted() {
  if (working_) co_return Status();
  co_return co_await SetState(pb::SnapshotRecord::DELETING);
}

// They are the newest: no batch begins before those of the last one are listed or discarded.
Task<Status> SnapshotMaker::SetState(pb::SnapshotRecord::State state) {
  auto set = [&](View& view) {
    const auto& all = areas_.snapshots();
    for (auto at = all.rbegin(); at != all.rend() && at->second.state() == pb::SnapshotRecord::SYNCING; ++at)
      view.MutableSnapshot(at->first)->set_state(state);
    return Status();
  };
  CO_TRY(co_await ns_.driver.Execute(set, CommitLevel::kDurable));
  co_return Status();
}

}  // namespace shoal::meta

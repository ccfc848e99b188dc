#include "metaserver/areas/snapshot_ops.h"

#include <fmt/format.h>

#include <algorithm>

#include "metaserver/areas/area_ops.h"
#include "metaserver/namespace/gates.h"
#include "metaserver/namespace/key_root.h"
#include "metaserver/namespace/viewers.h"
#include "metaserver/ops/parts.h"

namespace shoal::meta {
namespace {

constexpr size_t kSnapshotsInAnswer = 64;

// Null: the snapshot is not ready, or the directory was not in it.
Result<const pb::InodeRecord*> DirectoryIn(View& view, uint64_t number, InodeId directory) {
  if (!view.ReadAt(number)) return nullptr;
  TRY_ASSIGN(const bool within, IsWithin(view, directory, InodeId(view.areas().snapshots().at(number).area())));
  return within ? view.GetInode(directory) : nullptr;
}

// The snapshot that this name means in the directory; 0: none.
Result<uint64_t> SnapshotNamed(View& view, const std::vector<const Area*>& areas, const std::string& name,
                               InodeId directory) {
  for (const Area* area : areas) {
    const auto found = area->names.find(name);
    if (found == area->names.end()) continue;
    TRY_ASSIGN(const pb::InodeRecord* then, DirectoryIn(view, found->second, directory));
    if (then) return found->second;
  }
  return 0;
}

// The nearest first.
Result<std::vector<const Area*>> AreasOf(View& view, const Viewers& viewers) {
  std::vector<InodeId> ids;
  for (const Viewers::Range& range : viewers.ranges()) ids.push_back(range.area);
  if (std::ranges::count(ids, InodeId()) > 0) {
    for (const auto& [id, area] : view.areas().all()) ids.push_back(id);
  }
  std::vector<const Area*> areas;
  for (const InodeId id : ids) {
    const Area* area = view.areas().Find(id);
    if (!area || area->snapshots.empty()) continue;
    TRY_ASSIGN(const bool within, IsInRoot(view, view.caller(), id));
    if (within) areas.push_back(area);
  }
  return areas;
}

// Those that may be in the next part, and one more if there are more.
std::set<uint64_t> CandidatesFor(const pb::ListSnapshotsRequest& request, const std::vector<const Area*>& areas) {
  std::set<uint64_t> numbers;
  for (const Area* area : areas) {
    if (const auto found = area->names.find(request.name()); found != area->names.end()) numbers.insert(found->second);
    auto next = area->snapshots.upper_bound(request.after());
    for (size_t i = 0; request.name().empty() && i <= kSnapshotsInAnswer && next != area->snapshots.end(); ++i)
      numbers.insert(*next++);
  }
  return numbers;
}

}  // namespace

void SnapshotOps::Register() {
  ns_.driver.OnTask(pb::CREATE_SNAPSHOT, this, &SnapshotOps::Create);
  ns_.driver.OnTask(pb::DELETE_SNAPSHOT, this, &SnapshotOps::Delete);
  ns_.driver.OnTask(pb::RENAME_SNAPSHOT, this, &SnapshotOps::Rename);
  ns_.driver.On(pb::LIST_SNAPSHOTS, OpKind::kRead, this, &SnapshotOps::List);
}

// In the background, as finding the path may take long.
void SnapshotOps::Note(const CallInfo& info, const pb::SnapshotRecord& snapshot, const std::string& what) {
  ns_.driver.Spawn(NoteAtArea(ns_, journal_, EventKind::kSnapshot, InodeId(snapshot.area()),
                              fmt::format("snapshot '{}' was {}", snapshot.name(), what), AuthorOf(info)));
}

Task<Result<TxnId>> SnapshotOps::Create(CallInfo info, const pb::CreateSnapshotRequest& request,
                                        pb::CreateSnapshotResponse& response) {
  SnapshotMaker::Order order{request.caller(), InodeId(request.inode()), request.name(), request.token()};
  if (request.timeout_ms()) order.deadline = Now() + std::chrono::milliseconds(request.timeout_ms());
  CO_TRY_ASSIGN(const uint64_t number, co_await maker_.Take(std::move(order)));
  CO_TRY_ASSIGN(const pb::SnapshotRecord* record, areas_.NeedSnapshot(number));
  response.mutable_snapshot()->set_number(number);
  *response.mutable_snapshot()->mutable_record() = *record;
  response.mutable_snapshot()->mutable_record()->clear_gates();
  Note(info, response.snapshot().record(), "taken");
  co_return ns_.commit.logged();
}

Result<pb::SnapshotRecord*> SnapshotOps::Change(View& view, const pb::Caller& caller, uint64_t number,
                                                pb::SnapshotRecord* before) {
  TRY_ASSIGN(const bool there, IsSnapshotInRoot(view, caller, number));
  if (!there) return Fail(ErrorCode::kStale, "the snapshot was deleted");
  const pb::SnapshotRecord* record = &areas_.snapshots().at(number);
  TRY(CheckMayManage(view, caller, InodeId(record->area())));
  if (caller.lent() && record->user() != caller.uid())
    return Fail(ErrorCode::kNotPermitted,
                "a mount's users can change only the snapshots that they took: ask an administrator");
  *before = *record;
  return view.MutableSnapshot(number);
}

Task<Result<TxnId>> SnapshotOps::Delete(CallInfo info, const pb::DeleteSnapshotRequest& request,
                                        pb::DeleteSnapshotResponse&) {
  pb::SnapshotRecord before;
  auto mark = [&](View& view) -> Status {
    TRY_ASSIGN(const bool there, IsSnapshotInRoot(view, request.caller(), request.number()));
    if (!there) return {};
    TRY_ASSIGN(pb::SnapshotRecord * record, Change(view, request.caller(), request.number(), &before));
    record->set_state(pb::SnapshotRecord::DELETING);
    return {};
  };
  CO_TRY(co_await ns_.driver.Execute(mark));
  if (before.area()) Note(info, before, "deleted");
  const TxnId seen = ns_.commit.submitted();  // also where an earlier request has marked it
  CO_TRY(co_await ns_.commit.Wait(seen, CommitLevel::kDurable));
  co_return seen;
}

Task<Result<TxnId>> SnapshotOps::Rename(CallInfo info, const pb::RenameSnapshotRequest& request,
                                        pb::RenameSnapshotResponse&) {
  pb::SnapshotRecord before;
  auto rename = [&](View& view) -> Status {
    TRY_ASSIGN(pb::SnapshotRecord * record, Change(view, request.caller(), request.number(), &before));
    if (record->name() == request.name()) return {};
    record->set_name(request.name());
    record->set_scheduled(false);  // who names one wants to keep it
    return CheckSnapshotName(areas_, InodeId(record->area()), request.name());
  };
  CO_TRY_ASSIGN(const TxnId txn, co_await ns_.driver.Execute(rename, CommitLevel::kDurable));
  Note(info, before, fmt::format("renamed to '{}'", request.name()));
  co_return txn;
}

Status SnapshotOps::List(View& view, const pb::ListSnapshotsRequest& request, pb::ListSnapshotsResponse& response) {
  const InodeId id(request.inode());
  TRY_ASSIGN(const pb::InodeRecord* directory, NeedDirectory(ns_, view, id, 0));
  TRY(CheckAccess(view.caller(), *directory, kExecute));
  if (areas_.snapshots().empty()) return {};
  TRY_ASSIGN(const Viewers viewers, Viewers::Of(view, When::kNow, id, *directory));
  TRY_ASSIGN(const std::vector<const Area*> areas, AreasOf(view, viewers));
  // Who may manage the directory needs all names there: to delete a snapshot, or to choose a name that is free.
  const bool all_names = request.names_only() && MayActAsOwner(view.caller(), *directory);
  size_t looked = 0;
  for (uint64_t number : CandidatesFor(request, areas)) {
    if (request.name().empty() && ++looked > kSnapshotsInAnswer) {
      response.set_next(number - 1);
      break;
    }
    // Through the view, so that the answer waits for the batch that has listed it.
    TRY_ASSIGN(const pb::SnapshotRecord* record, view.Get<pb::SnapshotRecord>(SnapshotKey(number)));
    TRY_ASSIGN(const uint64_t meant, SnapshotNamed(view, areas, record->name(), id));
    if (meant != number) continue;
    TRY_ASSIGN(const pb::InodeRecord* then, DirectoryIn(view, number, id));
    TRY_ASSIGN(const bool reached, CouldReach(view, view.caller(), id));
    if (!reached && !all_names) continue;
    pb::SnapshotInfo* info = response.add_entries();
    info->set_number(number);
    *info->mutable_record() = *record;
    info->mutable_record()->clear_gates();
    if (reached) FillAttr(view, id, *then, info->mutable_attr());
  }
  // A power cut must not give a number that a client knows to another snapshot.
  if (maker_.IsWorking()) view.AnswerWhenDurable();
  return {};
}

}  // namespace shoal::meta

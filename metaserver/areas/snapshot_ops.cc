#include "metaserver/areas/snapshot_ops.h"

#include <fmt/format.h>

#include <algorithm>

#include "metaserver/areas/area_ops.h"
#include "metaserver/namespace/gates.h"
#include "metaserver/namespace/key_root.h"
#include "metaserver/namespace/live_rights.h"
#include "metaserver/namespace/viewers.h"
#include "metaserver/ops/parts.h"

namespace shoal::meta {
namespace {

constexpr size_t kSnapshotsInAnswer = 64;

// Returns the inode of `directory` as of snapshot `number`, or null if the snapshot is not ready or does not contain
// the directory.
Result<const pb::InodeRecord*> DirectoryIn(View& view, uint64_t number, InodeId directory) {
  if (!view.ReadAt(number)) return nullptr;
  TRY_ASSIGN(const bool within, IsWithin(view, directory, InodeId(view.areas().snapshots().at(number).area())));
  return within ? view.GetInode(directory) : nullptr;
}

// Returns the number of the first snapshot in `areas` that is called `name` and contains `directory`, or 0.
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

// Returns the directories with snapshots that may contain the inode that `viewers` describes, in the order of
// `viewers.ranges()`. Omits directories outside the subtree to which the caller is confined.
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

// Returns the snapshot numbers that may belong in the next page of the listing. Includes at least one extra if more
// follow, so that the caller can tell.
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

// Logs the event in a background task, because finding the directory's path may be slow.
void SnapshotOps::Note(const CallInfo& info, const pb::SnapshotRecord& snapshot, const std::string& what) {
  ns_.driver.Spawn(NoteAtArea(ns_, journal_, EventKind::kSnapshot, InodeId(snapshot.area()),
                              fmt::format("snapshot '{}' was {}", snapshot.name(), what), AuthorOf(info)));
}

Task<Result<TxnId>> SnapshotOps::Create(CallInfo info, const pb::CreateSnapshotRequest& request,
                                        pb::CreateSnapshotResponse& response) {
  SnapshotMaker::Order order{request.caller(), InodeId(request.inode()), request.name(), request.token()};
  if (request.check_only()) {
    auto check = [&](View& view) { return maker_.Check(view, order); };
    co_return co_await ns_.driver.Execute(check);
  }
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
  // Wait until all submitted transactions are durable, since an earlier request may have marked the snapshot as
  // deleted.
  const TxnId seen = ns_.commit.submitted();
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
    // A user who renames a snapshot wants to keep it, so exempt it from scheduled deletion.
    record->set_scheduled(false);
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
  TRY(CheckLiveRights(view, view.caller(), id, kExecute));
  TRY_ASSIGN(const Viewers viewers, Viewers::Of(view, When::kNow, id, *directory));
  TRY_ASSIGN(const std::vector<const Area*> areas, AreasOf(view, viewers));
  // The directory's owner gets the names even of snapshots that the owner can't enter, in order to delete one or to
  // choose an unused name.
  const bool all_names = request.names_only() && MayActAsOwner(view.caller(), *directory);
  size_t looked = 0;
  for (uint64_t number : CandidatesFor(request, areas)) {
    if (request.name().empty() && ++looked > kSnapshotsInAnswer) {
      response.set_next(number - 1);
      break;
    }
    // Read the record through the view, so that the reply waits for the commit that made the snapshot visible.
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
    if (!reached) continue;
    FillAttr(view, id, *then, info->mutable_attr());
    TRY_ASSIGN(const bool rights_changed, HaveRightsChanged(view, id, *then));
    info->mutable_attr()->set_rights_changed(rights_changed);
  }
  // A power cut could undo a new snapshot and reuse its number for another. So while snapshots are being taken, reply
  // only once the state is durable.
  if (maker_.IsWorking()) view.AnswerWhenDurable();
  return {};
}

}  // namespace shoal::meta

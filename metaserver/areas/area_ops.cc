#include "metaserver/areas/area_ops.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>

#include "common/base/limits.h"
#include "common/daemon/config.h"
#include "metaserver/areas/feed_settings.h"
#include "metaserver/areas/retention.h"
#include "metaserver/areas/trash_ops.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/events/paths.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/key_root.h"
#include "metaserver/namespace/permission.h"
#include "metaserver/namespace/quota_limits.h"
#include "metaserver/txn/chunk_hooks.h"
#include "metaserver/txn/features.h"

namespace shoal::meta {
namespace {

constexpr Duration kDefaultKeep = 7 * 24h, kLongestKeep = 100 * 365 * 24h;
constexpr size_t kAreasInAnswer = 256;
constexpr int64_t kMostScheduled = 4000;  // most snapshots that a schedule may keep; leaves room for manual ones
static_assert(kMostScheduled < kMaxSnapshots);

bool SetsQuota(const pb::SetAreaRequest& request) { return request.has_max_bytes() || request.has_max_files(); }

// Returns the numbers of daily, weekly and monthly snapshots that `area` keeps once `change` is applied.
pb::SnapshotRetention RetentionAfter(const pb::AreaRecord& area, const pb::SnapshotRetention& change) {
  pb::SnapshotRetention counts = area.retention();
  counts.MergeFrom(change);
  return counts;
}

int64_t SumOf(const pb::SnapshotRetention& counts) {
  return int64_t{counts.daily()} + counts.weekly() + counts.monthly();
}

Status CheckSnapshotsKept(const pb::SnapshotSchedule& schedule, const pb::SnapshotRetention& counts) {
  const int64_t kept = (schedule.every_ns() > 0 ? schedule.keep_ns() / schedule.every_ns() : 0) + SumOf(counts);
  if (kept <= kMostScheduled) return {};
  return Fail(
      ErrorCode::kInvalidArgument,
      fmt::format(
          "that would keep {} snapshots, and a schedule can keep {}: take them less often, or keep them for less time",
          kept, kMostScheduled));
}

Result<std::vector<InodeId>> AreasAt(View& view, InodeId id) {
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
  std::vector<InodeId> found;
  TRY(WalkUp(view, When::kNow, S_ISDIR(inode->mode()) ? id : InodeId(inode->parent()),
             [&](InodeId at, const auto& record) {
               if (record.is_area()) found.push_back(at);
               return true;
             }));
  return found;
}

// A client whose key is confined to the subtree `root` can't see the directories above it, but their trash still
// applies. So if `root` has no trash setting of its own, report the nearest one from above as the root's.
Status InheritTrash(View& view, pb::AreaInfo* root) {
  TRY_ASSIGN(const std::vector<InodeId> above, AreasAt(view, InodeId(root->inode())));
  for (const InodeId id : above) {
    const Area* area = view.areas().Find(id);
    if (root->record().has_trash() || !area || !area->record.has_trash()) continue;
    pb::TrashRecord* trash = root->mutable_record()->mutable_trash();
    trash->set_on(area->record.trash().on());
    trash->set_keep_ns(area->record.trash().keep_ns());
  }
  return {};
}

}  // namespace

Status CheckSettings(const pb::SetAreaRequest& request) {
  auto refuse = [](std::string_view why) { return Fail(ErrorCode::kInvalidArgument, why); };
  auto is_span = [](int64_t ns) { return Duration(ns) >= 1s && Duration(ns) <= kLongestKeep; };
  if (request.has_trash_keep_ns() && (!request.has_trash() || !is_span(request.trash_keep_ns())))
    return refuse("the trash keeps files for a time from one second to 100 years");
  for (uint64_t limit : {request.max_bytes(), request.max_files()}) {
    if (limit != kNoLimit && limit > INT64_MAX) return refuse("a quota's limit must be below 2^63");
  }
  if (SetsQuota(request) && request.remove_quota()) return refuse("a quota can't be both set and removed");
  if (request.has_feed_keep_ns() && (!request.feed() || !is_span(request.feed_keep_ns())))
    return refuse("a change feed keeps its records for a time from one second to 100 years");
  if (request.has_feed_max_bytes() && (!request.feed() || request.feed_max_bytes() < kSmallestFeed))
    return refuse("a change feed needs at least " + FormatSize(kSmallestFeed));
  const int64_t every = request.schedule().every_ns(), keep = request.schedule().keep_ns();
  if (every == 0) return {};
  if (!is_span(every) || !is_span(keep)) return refuse("the times of a schedule go from one second to 100 years");
  if (keep < every) return refuse("snapshots must be kept at least until the next one is taken");
  return {};
}

std::string SettingsText(const pb::SetAreaRequest& request) {
  std::vector<std::string> parts;
  if (request.has_trash()) parts.emplace_back(request.trash() ? "trash on" : "trash off");
  if (request.has_trash_keep_ns()) parts.push_back("kept for " + FormatDuration(Duration(request.trash_keep_ns())));
  if (request.has_max_bytes())
    parts.push_back(request.max_bytes() == kNoLimit ? "no size limit" : "at most " + FormatSize(request.max_bytes()));
  if (request.has_max_files())
    parts.push_back(request.max_files() == kNoLimit ? "no file limit"
                                                    : fmt::format("at most {} files", request.max_files()));
  if (request.remove_quota()) parts.emplace_back("no quota");
  if (const Duration every(request.schedule().every_ns()); request.has_schedule())
    parts.push_back(every == 0s ? "no scheduled snapshots" : "a snapshot every " + FormatDuration(every));
  const pb::SnapshotRetention& counts = request.retention();
  if (counts.has_daily()) parts.push_back(fmt::format("{} daily snapshots", counts.daily()));
  if (counts.has_weekly()) parts.push_back(fmt::format("{} weekly snapshots", counts.weekly()));
  if (counts.has_monthly()) parts.push_back(fmt::format("{} monthly snapshots", counts.monthly()));
  if (request.has_feed()) parts.emplace_back(request.feed() ? "change feed on" : "change feed off");
  if (request.has_feed_keep_ns()) parts.push_back("kept for " + FormatDuration(Duration(request.feed_keep_ns())));
  if (request.has_feed_max_bytes()) parts.push_back("up to " + FormatSize(request.feed_max_bytes()));
  return fmt::format("{}", fmt::join(parts, ", "));
}

Status CheckMayManage(View& view, const pb::Caller& caller, InodeId directory) {
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(directory));
  if (!inode || inode->nlink() == 0) return Fail(ErrorCode::kNotFound, "the directory was removed");
  if (!S_ISDIR(inode->mode()))
    return Fail(ErrorCode::kNotDirectory, "trash, quotas, snapshots and change feeds are for directories");
  if (directory.value == caller.root() && !caller.mounted_root())
    return Fail(ErrorCode::kNotPermitted, "this key manages only the directories below its root: name one of those");
  if (MayActAsOwner(caller, *inode)) return {};
  return Fail(ErrorCode::kNotPermitted, "only the directory's owner or the superuser may do that");
}

Result<pb::AreaRecord*> MakeArea(const Namespace& ns, View& view, InodeId directory, bool for_snapshot) {
  if (pb::AreaRecord* area = view.MutableArea(directory)) return area;
  TRY(for_snapshot ? ns.leases.ChangeForOwner(view, directory) : ns.leases.Change(view, SessionId(), directory));
  view.MutableInode(directory)->set_is_area(true);
  return view.Put<pb::AreaRecord>(AreaKey(directory));
}

Task<void> NoteAtArea(const Namespace& ns, Journal& journal, EventKind kind, InodeId directory, std::string what,
                      Author by) {
  const Result<std::string> path = co_await PathOfDirectory(ns.driver, ns.store, directory);
  journal.Note({.kind = kind,
                .text = fmt::format("{}: {}", path ? "/" + *path : "a removed directory", what),
                .inode = directory,
                .by = std::move(by)});
}

void AreaOps::Register() {
  ns_.driver.OnTask(pb::SET_AREA, this, &AreaOps::Set);
  ns_.driver.OnTask(pb::GET_AREAS, this, &AreaOps::Get);
  ns_.driver.OnTask(pb::EMPTY_TRASH, this, &AreaOps::Empty);
}

Task<Result<TxnId>> AreaOps::Empty(CallInfo info, const pb::EmptyTrashRequest& request,
                                   pb::EmptyTrashResponse& response) {
  const Result<TxnId> done = co_await EmptyTrash(ns_, request, response);
  const Author by = AuthorOf(info);
  if (response.names() > 0)
    co_await NoteAtArea(ns_, journal_, EventKind::kAreaChanged, InodeId(request.inode()),
                        "names were deleted from its trash", by);
  co_return done;
}

uint64_t AreaOps::QuotaIdOf(InodeId directory) const {
  const Area* area = areas_.Find(directory);
  return area ? area->record.quota().id() : 0;
}

Task<Result<TxnId>> AreaOps::Set(CallInfo info, const pb::SetAreaRequest& request, pb::SetAreaResponse&) {
  const InodeId directory(request.inode());
  CO_TRY(CheckSettings(request));
  auto change = [&](View& view) { return Change(view, request); };
  CO_TRY_ASSIGN(const TxnId txn, co_await ns_.driver.Execute(change, CommitLevel::kDurable, info.deadline));
  const Author by = AuthorOf(info);
  co_await NoteAtArea(ns_, journal_, EventKind::kAreaChanged, directory, SettingsText(request), by);
  if (SetsQuota(request)) {
    CO_TRY(co_await SettleQuota(directory));
  }
  co_return txn;
}

Task<Status> AreaOps::SettleQuota(InodeId directory) {
  const uint64_t quota = QuotaIdOf(directory);
  if (!quota) co_return Status();
  CO_TRY(co_await first_count_.Count(quota));
  // While the usage was still being counted, clients may have been granted too large a share of the free quota
  // (credit). So recall those shares.
  co_return co_await credit_.RecallAll(quota);
}

Status AreaOps::Change(View& view, const pb::SetAreaRequest& request) {
  const InodeId directory(request.inode());
  TRY(CheckMayManage(view, request.caller(), directory));
  const bool trash = request.has_trash();
  const bool schedule = request.schedule().every_ns() != 0 || SumOf(request.retention()) > 0;
  if (!trash && !schedule && !SetsQuota(request) && !request.feed() && !areas_.Find(directory)) return {};
  TRY_ASSIGN(pb::AreaRecord * area, MakeArea(ns_, view, directory));
  if (trash) {
    TRY(UseFeature(view, kTrashFeature));
    if (!area->has_trash()) area->mutable_trash()->set_keep_ns(kDefaultKeep.count());
    if (request.has_trash_keep_ns()) area->mutable_trash()->set_keep_ns(request.trash_keep_ns());
    area->mutable_trash()->set_on(request.trash());
  }
  TRY(ChangeQuota(view, request, area));
  if (request.feed()) {
    TRY(UseFeature(view, kFeedsFeature));
  }
  ChangeFeedSettings(view, request, area);
  TRY(ChangeSchedule(view, request, area));
  if (area->ByteSizeLong() > 0) return {};
  view.Delete(AreaKey(directory));
  view.MutableInode(directory)->set_is_area(false);
  return ns_.leases.Change(view, SessionId(), directory);
}

Status AreaOps::ChangeSchedule(View& view, const pb::SetAreaRequest& request, pb::AreaRecord* area) {
  if (request.has_schedule()) area->clear_schedule();
  if (request.schedule().every_ns() != 0) {
    TRY(ns_.chunks.CheckCanShare());
    TRY(UseFeature(view, kSnapshotsFeature));
    *area->mutable_schedule() = request.schedule();
  }
  const pb::SnapshotRetention counts = RetentionAfter(*area, request.retention());
  area->clear_retention();
  if (SumOf(counts) > 0) {
    TRY(UseFeature(view, kRetentionFeature));
    *area->mutable_retention() = counts;
  }
  return CheckSnapshotsKept(area->schedule(), counts);
}

Result<pb::QuotaRecord*> AreaOps::MakeQuota(View& view, InodeId directory) {
  TRY_ASSIGN(pb::AreaRecord * area, MakeArea(ns_, view, directory));
  if (!area->has_quota()) {
    pb::SetAreaRequest unlimited;
    unlimited.set_max_bytes(kNoLimit);
    TRY(ChangeQuota(view, unlimited, area));
  }
  return area->mutable_quota();
}

Status AreaOps::MakeKeyRoot(View& view, InodeId directory) {
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, directory));
  if (!S_ISDIR(inode->mode())) return Fail(ErrorCode::kNotDirectory, "the root of a key must be a directory");
  TRY(CheckMayManage(view, view.caller(), directory));
  TRY(UseFeature(view, kKeyRootsFeature));
  TRY_ASSIGN(pb::QuotaRecord * quota, MakeQuota(view, directory));
  quota->set_key_root(true);
  return {};
}

Status AreaOps::ChangeQuota(View& view, const pb::SetAreaRequest& request, pb::AreaRecord* area) {
  if (request.remove_quota() && area->quota().key_root()) {
    return Fail(ErrorCode::kBusy,
                "the root of a client key needs its quota: set the limits to 'unlimited', or revoke the key first");
  }
  if (request.remove_quota() && area->has_quota()) {
    area->clear_quota();
    view.OnApplied([this](TxnId) { credit_.QuotaChanged(0); });
  }
  if (!SetsQuota(request)) return {};
  TRY(UseFeature(view, kQuotasFeature));
  pb::QuotaRecord* quota = area->mutable_quota();
  if (quota->id() == 0) {
    TRY_ASSIGN(const uint64_t id, view.NewOrder());
    quota->set_id(id);
    quota->set_counting(true);
    view.OnApplied([this, id](TxnId) { credit_.QuotaChanged(id); });
  }
  if (request.has_max_bytes()) quota->set_max_bytes(request.max_bytes());
  if (request.has_max_files()) quota->set_max_files(request.max_files());
  if (quota->max_bytes() == kNoLimit) quota->clear_max_bytes();
  if (quota->max_files() == kNoLimit) quota->clear_max_files();
  return {};
}

Task<Result<std::vector<InodeId>>> AreaOps::Find(const pb::GetAreasRequest& request, pb::GetAreasResponse& response) {
  std::vector<InodeId> candidates, found;
  auto list = [&](View& view) -> Status {
    if (request.inode()) {
      TRY_ASSIGN(candidates, AreasAt(view, InodeId(request.inode())));
      return {};
    }
    for (auto next = areas_.all().upper_bound(InodeId(request.after())); next != areas_.all().end(); ++next)
      candidates.push_back(next->first);
    return {};
  };
  CO_TRY(co_await ns_.driver.Execute(list));
  for (const InodeId id : candidates) {
    response.set_more(!request.inode() && found.size() == kAreasInAnswer);
    if (response.more()) break;
    bool within = true;
    auto check = [&](View& view) -> Status {
      TRY_ASSIGN(within, IsInRoot(view, request.caller(), id));
      return {};
    };
    if (request.caller().root()) {
      CO_TRY(co_await ns_.driver.Execute(check));
      co_await loop_.Yield();
    }
    if (within) found.push_back(id);
  }
  // The caller may be confined to a mount's directory that has no settings of its own. Report that directory anyway,
  // because it inherits the trash setting from above.
  if (const InodeId root(request.caller().root()); root && request.inode() && !areas_.Find(root)) found.push_back(root);
  co_return found;
}

Task<Result<TxnId>> AreaOps::Get(CallInfo info, const pb::GetAreasRequest& request, pb::GetAreasResponse& response) {
  if (!request.inode() && !request.caller().root() && info.connection && info.connection->rights())
    co_return Fail(ErrorCode::kAccessDenied, "listing all areas needs the cluster's key: name a directory");
  CO_TRY_ASSIGN(const std::vector<InodeId> found, co_await Find(request, response));
  for (InodeId directory : found) {
    if (const uint64_t quota = QuotaIdOf(directory); quota && request.exact()) {
      CO_TRY(co_await credit_.RecallAll(quota));
    }
  }
  const InodeId root = request.caller().root() ? InodeId(request.caller().root()) : kRootInode;
  std::vector<std::string> paths(found.size());
  if (request.paths()) {
    CO_TRY_ASSIGN(paths, co_await PathsOfFiles(ns_.driver, ns_.store, found, root));
  }
  for (size_t i = 0; i < found.size(); ++i) {
    if (!areas_.Find(found[i]) && found[i].value != request.caller().root()) continue;
    pb::AreaInfo* area = response.add_areas();
    area->set_inode(found[i].value);
    if (areas_.Find(found[i])) FillAreaInfo(areas_, found[i], WallClock(), area);
    area->set_path(request.paths() && found[i] == root ? "/" : paths[i]);
    if (found[i].value != request.caller().root()) continue;
    auto inherit = [&](View& view) { return InheritTrash(view, area); };
    CO_TRY(co_await ns_.driver.Execute(inherit));
  }
  if (request.has_schedule()) {
    const Area* own = areas_.Find(InodeId(request.inode()));
    const auto counts = RetentionAfter(own ? own->record : pb::AreaRecord(), request.retention());
    response.set_would_expire(own ? ExpiredSnapshots(areas_, *own, request.schedule(), counts, WallClock()).size() : 0);
  }
  const TxnId seen = ns_.commit.submitted();
  CO_TRY(co_await ns_.commit.Wait(seen, CommitLevel::kLogged));
  co_return seen;
}

}  // namespace shoal::meta

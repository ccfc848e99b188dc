#include "metaserver/survey/area_watch.h"

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/test_cap.h"
#include "common/report/areas.h"
#include "common/rpc/client_key.h"
#include "metaserver/events/paths.h"
#include "metaserver/namespace/gates.h"
#include "metaserver/namespace/permission.h"
#include "metaserver/namespace/quota_limits.h"
#include "metaserver/sessions/hand_in.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

constexpr Duration kPathsEvery = 60s;
const int kAreasListed = TestCap(20);
const size_t kAreasAtOnce = TestCap<size_t>(500, 8);
// After updating the gauges, pause this many times as long as the update took, but between 1 and 15 s.
constexpr int kRestPerWork = 200;

auto Urgency(const pb::AreaInfo& area) {
  return std::tuple(!area.schedule_failure().empty(), IsQuotaNear(area),
                    std::ranges::any_of(area.owners(), IsOwnerNear), QuotaFill(area),
                    area.snapshot_bytes() + area.record().trash().bytes());
}

std::string InodeLabel(InodeId id) { return fmt::format("inode {:#x}", id.value); }

// Returns whether every user may list all directories above `directory`.
Task<bool> HasPublicPath(Driver* driver, InodeId directory) {
  bool listable = false;
  auto look = [&](View& view) -> Status {
    Gates gates;
    TRY_ASSIGN(const bool whole, WalkUp(view, When::kNow, directory, [&](InodeId id, const pb::InodeRecord& record) {
                 if (id != directory) AddGate(id, record, kRead | kExecute, &gates);
                 return true;
               }));
    pb::Caller stranger;
    stranger.set_uid(kNobody);
    stranger.set_gid(kNobody);
    stranger.set_unseen(true);
    listable = whole && IsOpenTo(stranger, gates);
    return {};
  };
  const Result<TxnId> looked = co_await driver->Submit(look);
  co_return looked&& listable;
}

}  // namespace

void AreaWatch::Tick() {
  if ((areas_.all().empty() && paths_.empty()) || Now() < next_gauges_ || background_.stopping()) return;
  next_gauges_ = SteadyTime::max();
  background_.Spawn(SetGauges());
}

Task<void> AreaWatch::SetGauges() {
  co_await FindPaths();
  co_await owners_.Refresh();
  const SteadyTime began = Now();
  pb::AreasOverview all = co_await Look();
  gauges_.SetTotals(all);
  size_t done = 0;
  for (pb::AreaInfo& area : *all.mutable_listed()) {
    if (!area.path().starts_with('/')) continue;  // its path is not resolved yet
    if (!co_await HasPublicPath(&driver_, InodeId(area.inode()))) area.set_path(InodeLabel(InodeId(area.inode())));
    owners_.Fill(&area);
    gauges_.Set(area, areas_);
    if (++done % kAreasAtOnce == 0) co_await background_.loop().Yield();
  }
  gauges_.EndOthers();
  if (areas_.all().empty()) paths_.clear();
  next_gauges_ = Now() + std::clamp<Duration>(kRestPerWork * (Now() - began), 1s, 15s);
}

Task<void> AreaWatch::FindPaths() {
  std::vector<InodeId> ids;
  for (const auto& [id, area] : areas_.all()) ids.push_back(id);
  const bool known = std::ranges::all_of(ids, [this](InodeId id) { return paths_.contains(id); });
  // Skip the lookup if the known paths are recent, or while clients' requests are held back after a metaserver restart.
  if (ids.empty() || (known && Now() < next_paths_) || hand_in_.holding()) co_return;
  next_paths_ = Now() + kPathsEvery;
  const Result<std::vector<std::string>> found = co_await PathsOfFiles(driver_, store_, ids);
  if (!found) co_return;
  paths_.clear();
  for (size_t i = 0; i < ids.size(); ++i) paths_[ids[i]] = ids[i] == kRootInode ? "/" : (*found)[i];
}

Task<pb::AreasOverview> AreaWatch::Look() const {
  pb::AreasOverview all;
  all.set_purged_early_ns(areas_.purged_early_ns);
  InodeId id;
  for (size_t looked = 1;; ++looked) {
    if (looked % kAreasAtOnce == 0) co_await background_.loop().Yield();
    const auto next = areas_.all().upper_bound(id);
    if (next == areas_.all().end()) break;
    id = next->first;
    const Area& area = next->second;
    pb::AreaInfo info;
    FillAreaInfo(areas_, id, WallClock(), &info);
    const pb::AreaRecord& record = area.record;
    all.set_snapshots(all.snapshots() + info.snapshots());
    all.set_snapshot_bytes(all.snapshot_bytes() + info.snapshot_bytes());
    all.set_trash_names(all.trash_names() + record.trash().names());
    all.set_trash_bytes(all.trash_bytes() + record.trash().bytes());
    const auto path = paths_.find(id);
    info.set_path(path == paths_.end() ? InodeLabel(id) : path->second);
    const bool used = record.has_quota() || record.has_schedule() || record.trash().on() ||
                      record.trash().names() > 0 || info.snapshots() > 0;
    if (!used || info.path().empty()) continue;
    all.set_areas(all.areas() + 1);
    all.set_quotas(all.quotas() + record.has_quota());
    *all.add_listed() = std::move(info);
  }
  co_return all;
}

Task<void> AreaWatch::Fill(pb::Overview* out) {
  if (areas_.all().empty() && areas_.purged_early_ns == 0) co_return;
  co_await FindPaths();
  co_await owners_.Refresh();
  pb::AreasOverview& all = *out->mutable_areas();
  all = co_await Look();
  auto& listed = *all.mutable_listed();
  for (pb::AreaInfo& area : listed) owners_.Fill(&area);
  std::stable_sort(listed.pointer_begin(), listed.pointer_end(),
                   [](const pb::AreaInfo* a, const pb::AreaInfo* b) { return Urgency(*a) > Urgency(*b); });
  for (; listed.size() > kAreasListed; listed.RemoveLast()) {
    const pb::AreaInfo& last = listed[listed.size() - 1];
    all.set_failed_left_out(all.failed_left_out() + !last.schedule_failure().empty());
    all.set_near_left_out(all.near_left_out() + IsQuotaNear(last));
  }
}

}  // namespace shoal::meta

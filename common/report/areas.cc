#include "common/report/areas.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "common/base/clock.h"
#include "common/daemon/config.h"
#include "common/proto/events.pb.h"
#include "common/report/values.h"

namespace shoal {
namespace {

uint64_t UsedAmount(int64_t used) { return static_cast<uint64_t>(std::max<int64_t>(used, 0)); }

double PartOf(bool limited, uint64_t used, uint64_t limit) {
  if (!limited) return 0;
  return limit ? static_cast<double>(used) / static_cast<double>(limit) : 1.0;
}

// `limits` is a QuotaRecord or OwnerLimits.
template <typename Limits>
double FillOf(uint64_t bytes, uint64_t files, const Limits& limits) {
  return std::max(PartOf(limits.has_max_bytes(), bytes, limits.max_bytes()),
                  PartOf(limits.has_max_files(), files, limits.max_files()));
}

template <typename Limits>
std::string FillText(uint64_t bytes, uint64_t files, const Limits& limits) {
  return fmt::format("{}{}, {}", FormatSize(bytes),
                     limits.has_max_bytes() ? " of " + FormatSize(limits.max_bytes()) : "",
                     limits.has_max_files() ? fmt::format("{} of {}", files, Count(limits.max_files(), "file"))
                                            : Count(files, "file"));
}

uint64_t AreasLeftOut(const pb::AreasOverview& areas) {
  return areas.areas() - std::min<uint64_t>(areas.areas(), areas.listed_size());
}

nlohmann::ordered_json ListedAreaJson(const pb::AreaInfo& area) {
  auto given = [](bool has, const auto& value) { return has ? nlohmann::ordered_json(value) : nullptr; };
  const pb::QuotaRecord& quota = area.record().quota();
  const pb::TrashRecord& trash = area.record().trash();
  nlohmann::ordered_json one;
  PutName(one, "path", area.path());
  one["quota"] = nullptr;
  if (area.record().has_quota() && !quota.counting()) {
    one["quota"] = {{"used_bytes", quota.usage().bytes()},
                    {"max_bytes", given(quota.has_max_bytes(), quota.max_bytes())},
                    {"files", quota.usage().files()},
                    {"max_files", given(quota.has_max_files(), quota.max_files())},
                    {"full_in_seconds", given(area.has_full_in_ns(), Duration(area.full_in_ns()) / 1s)},
                    {"near", IsQuotaNear(area)}};
  }
  if (one["quota"].is_object() && quota.has_owners()) {
    nlohmann::ordered_json& owners = one["quota"]["owners"] = nlohmann::ordered_json::array();
    for (const pb::OwnerUsage& owner : area.owners()) owners.push_back(OwnerJson(owner));
  }
  one.update({{"trash", trash.on()},
              {"trash_names", trash.names()},
              {"trash_bytes", trash.bytes()},
              {"snapshots", area.snapshots()},
              {"snapshot_bytes", area.snapshot_bytes()},
              {"newest_snapshot_time", given(area.snapshots() > 0, FormatTime(area.newest_snapshot_ns()))},
              {"schedule_failure", area.schedule_failure()}});
  return one;
}

}  // namespace

double QuotaFill(const pb::AreaInfo& area) {
  const pb::QuotaRecord& quota = area.record().quota();
  return quota.counting() ? 0 : FillOf(UsedAmount(quota.usage().bytes()), UsedAmount(quota.usage().files()), quota);
}

bool IsQuotaNear(const pb::AreaInfo& area) {
  // Require half of the quota to be used even if it is filling fast. The rate alone would flag every new quota, because
  // only its first seconds have been measured.
  const bool soon = area.has_full_in_ns() && Duration(area.full_in_ns()) < 24h;
  return QuotaFill(area) >= (soon ? 0.5 : 0.9);
}

std::string QuotaText(const pb::AreaInfo& area) {
  const pb::QuotaRecord& quota = area.record().quota();
  if (quota.counting()) return "being counted";
  return FillText(UsedAmount(quota.usage().bytes()), UsedAmount(quota.usage().files()), quota);
}

double OwnerFill(const pb::OwnerUsage& owner) { return FillOf(owner.bytes(), owner.files(), owner.limits()); }
bool IsOwnerNear(const pb::OwnerUsage& owner) { return OwnerFill(owner) >= 0.9; }
std::string OwnerText(const pb::OwnerUsage& owner) { return FillText(owner.bytes(), owner.files(), owner.limits()); }
const char* OwnerKindName(const pb::OwnerUsage& owner) { return owner.kind() == pb::OWNER_USER ? "user" : "group"; }

nlohmann::ordered_json OwnerJson(const pb::OwnerUsage& owner) {
  const auto limit = [](bool has, uint64_t value) { return has ? nlohmann::ordered_json(value) : nullptr; };
  return {{"kind", OwnerKindName(owner)},
          {"id", owner.owner()},
          {"used_bytes", owner.bytes()},
          {"max_bytes", limit(owner.limits().has_max_bytes(), owner.limits().max_bytes())},
          {"files", owner.files()},
          {"max_files", limit(owner.limits().has_max_files(), owner.limits().max_files())},
          {"exception", owner.exception()},
          {"near", IsOwnerNear(owner)}};
}

nlohmann::ordered_json AreasJson(const pb::AreasOverview& areas) {
  auto listed = nlohmann::ordered_json::array();
  for (const pb::AreaInfo& area : areas.listed()) listed.push_back(ListedAreaJson(area));
  return {{"quotas", areas.quotas()},
          {"snapshots", areas.snapshots()},
          {"snapshot_bytes", areas.snapshot_bytes()},
          {"trash_names", areas.trash_names()},
          {"trash_bytes", areas.trash_bytes()},
          {"directories", std::move(listed)},
          {"directories_left_out", AreasLeftOut(areas)}};
}

std::string AreasText(const pb::AreasOverview& areas) {
  if (areas.areas() == 0 && areas.trash_names() == 0) return "";
  Table table({"directory", "quota", ">trash", ">snapshots", ">they hold"});
  for (const pb::AreaInfo& area : areas.listed()) {
    const pb::TrashRecord& trash = area.record().trash();
    table.Row({area.path(), area.record().has_quota() ? QuotaText(area) : "-",
               trash.on() || trash.names() ? FormatSize(trash.bytes()) : "-",
               area.snapshots() ? std::to_string(area.snapshots()) : "-",
               area.snapshots() ? FormatSize(area.snapshot_bytes()) : "-"});
  }
  const uint64_t more = AreasLeftOut(areas);
  return fmt::format("\n{}, {} ({}) in the trash, {} holding {}\n{}{}", Count(areas.quotas(), "quota"),
                     Count(areas.trash_names(), "name"), FormatSize(areas.trash_bytes()),
                     Count(areas.snapshots(), "snapshot"), FormatSize(areas.snapshot_bytes()),
                     table.empty() ? "" : table.Text("  "), more ? fmt::format("  and {} more\n", more) : "");
}

}  // namespace shoal

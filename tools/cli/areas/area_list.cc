#include "tools/cli/areas/area_list.h"

#include <algorithm>

#include "common/base/limits.h"
#include "common/report/values.h"

namespace shoal::cli {

Result<AreaList> ListAreas(Cluster& cluster, InodeId inode, bool exact) {
  const client::Cred cred = Cluster::Self();
  pb::GetAreasRequest request;
  request.set_inode(inode.value);
  request.set_paths(true);
  request.set_exact(exact);
  AreaList all;
  for (;;) {
    const auto part = cluster.Run(cluster.engine().GetAreas(cred, request));
    if (!part) return Fail(part.error());
    all.insert(all.end(), part->areas().begin(), part->areas().end());
    if (!part->more() || part->areas().empty()) break;
    request.set_after(all.back().inode());
  }
  if (!inode) std::ranges::sort(all, {}, &pb::AreaInfo::path);
  return all;
}

QuotaRow::QuotaRow(const pb::AreaInfo& area) : directory(area.path()) {
  const pb::QuotaRecord& quota = area.record().quota();
  max_bytes = quota.has_max_bytes() ? quota.max_bytes() : kNoLimit;
  max_files = quota.has_max_files() ? quota.max_files() : kNoLimit;
  counting = quota.counting();
  bytes = counting ? 0 : std::max<int64_t>(quota.usage().bytes(), 0);
  files = counting ? 0 : std::max<int64_t>(quota.usage().files(), 0);
  if (area.has_full_in_ns()) full_in = Duration(area.full_in_ns());
  if (quota.has_owners()) owners = quota.owners();
}

nlohmann::ordered_json QuotaRow::Json() const {
  const auto number_if = [](bool known, uint64_t number) {
    return known ? nlohmann::ordered_json(number) : nlohmann::ordered_json();
  };
  nlohmann::ordered_json object;
  PutName(object, "directory", directory);
  object["max_bytes"] = number_if(max_bytes != kNoLimit, max_bytes);
  object["max_files"] = number_if(max_files != kNoLimit, max_files);
  object["used_bytes"] = number_if(!counting, bytes);
  object["files"] = number_if(!counting, files);
  object["counting"] = counting;
  object["full_in_seconds"] =
      number_if(full_in.has_value(), std::chrono::ceil<std::chrono::seconds>(full_in.value_or(0s)).count());
  const auto rules_json = [&](const pb::OwnerQuotas::Rules& rules) -> nlohmann::ordered_json {
    return {{"max_bytes", number_if(rules.defaults().has_max_bytes(), rules.defaults().max_bytes())},
            {"max_files", number_if(rules.defaults().has_max_files(), rules.defaults().max_files())},
            {"exceptions", rules.exceptions()}};
  };
  if (owners) object.update({{"each_user", rules_json(owners->users())}, {"each_group", rules_json(owners->groups())}});
  return object;
}

std::vector<QuotaRow> QuotaRows(const AreaList& areas) {
  std::vector<QuotaRow> rows;
  for (const pb::AreaInfo& area : areas) {
    if (area.record().has_quota() && !area.path().empty()) rows.emplace_back(area);
  }
  return rows;
}

}  // namespace shoal::cli

// Trash, quotas and snapshots in the cluster's status.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

namespace shoal::pb {
class AreaInfo;
class AreasOverview;
class OwnerUsage;
}  // namespace shoal::pb

namespace shoal {

// The used part of the nearer limit: 1 or more when it is reached, 0 without any.
double QuotaFill(const pb::AreaInfo& area);
// 90 % are used; or half, and the rest within a day at the recent rate.
bool IsQuotaNear(const pb::AreaInfo& area);
// "4 GiB of 5 GiB, 12 of 100 files".
std::string QuotaText(const pb::AreaInfo& area);

// The same three for a user or group in a quota. An owner is near its limit from 90 % on.
double OwnerFill(const pb::OwnerUsage& owner);
bool IsOwnerNear(const pb::OwnerUsage& owner);
std::string OwnerText(const pb::OwnerUsage& owner);
const char* OwnerKindName(const pb::OwnerUsage& owner);  // "user" or "group"
nlohmann::ordered_json OwnerJson(const pb::OwnerUsage& owner);

nlohmann::ordered_json AreasJson(const pb::AreasOverview& areas);
std::string AreasText(const pb::AreasOverview& areas);

}  // namespace shoal

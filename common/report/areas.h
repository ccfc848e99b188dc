// Formats trash, quota and snapshot figures for the cluster's status report.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

namespace shoal::pb {
class AreaInfo;
class AreasOverview;
class OwnerUsage;
}  // namespace shoal::pb

namespace shoal {

// Returns the used fraction of the directory's byte limit or file limit, whichever is higher. 1 or more means that a
// limit is reached; 0 is returned if there is no limit, or the usage is still being counted.
double QuotaFill(const pb::AreaInfo& area);
// Returns whether the quota is at least 90% used, or at least half used and, at the recent rate, full within a day.
bool IsQuotaNear(const pb::AreaInfo& area);
// Returns the quota's usage as text, such as "4 GiB of 5 GiB, 12 of 100 files".
std::string QuotaText(const pb::AreaInfo& area);

// For one user or group within a quota: OwnerFill returns the used fraction of the byte limit or the file limit,
// whichever is higher. IsOwnerNear returns whether that is at least 90%. OwnerText returns the usage as text.
double OwnerFill(const pb::OwnerUsage& owner);
bool IsOwnerNear(const pb::OwnerUsage& owner);
std::string OwnerText(const pb::OwnerUsage& owner);
const char* OwnerKindName(const pb::OwnerUsage& owner);  // "user" or "group"
nlohmann::ordered_json OwnerJson(const pb::OwnerUsage& owner);

nlohmann::ordered_json AreasJson(const pb::AreasOverview& areas);
std::string AreasText(const pb::AreasOverview& areas);

}  // namespace shoal

// The metaservers of a cluster with standbys, as `shoal status` and the page show them.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <set>
#include <string>

namespace shoal::pb {
class MemberStatus;
class StandbyStatusResponse;
}  // namespace shoal::pb

namespace shoal {

// `status` is the primary's, but for StandbysTable and StandbysJson.

// Why the file system would stand still if the metaservers with these names failed now; empty: it would go on.
std::string WhyItWouldStop(const pb::StandbyStatusResponse& status, const std::set<std::string>& names);
// The same for the worst single one.
std::string WhyOneFailureStops(const pb::StandbyStatusResponse& status);

// "copying the metadata: 1.2 GiB so far", "in sync".
std::string MemberText(const pb::MemberStatus& member);
std::string StandbysTable(const pb::StandbyStatusResponse& status);
// A line of its own, then the table.
std::string StandbysText(const pb::StandbyStatusResponse& status);
nlohmann::ordered_json StandbysJson(const pb::StandbyStatusResponse& status);

}  // namespace shoal

// Formats the state of the primary and standby metaservers as text and JSON.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <set>
#include <string>

namespace shoal::pb {
class MemberStatus;
class StandbyStatusResponse;
}  // namespace shoal::pb

namespace shoal {

// In this file, `status` must be the primary metaserver's answer; only StandbysTable and StandbysJson accept a
// standby's too.

// Returns why the file system would stop if the metaservers in `names` failed now, or "" if it would go on.
std::string WhyItWouldStop(const pb::StandbyStatusResponse& status, const std::set<std::string>& names);
// Returns why the failure of a single metaserver could stop the file system, or "" if it survives any one failure.
std::string WhyOneFailureStops(const pb::StandbyStatusResponse& status);

// Returns a metaserver's state as text, such as "in sync" or "copying the metadata: 1.2 GiB so far".
std::string MemberText(const pb::MemberStatus& member);
std::string StandbysTable(const pb::StandbyStatusResponse& status);
// Returns a line that says whether one more failure can be survived, followed by StandbysTable.
std::string StandbysText(const pb::StandbyStatusResponse& status);
nlohmann::ordered_json StandbysJson(const pb::StandbyStatusResponse& status);

}  // namespace shoal

// Which troubles of a cluster only follow from another.
#pragma once

#include <string>
#include <string_view>

namespace shoal::pb {
class Overview;
}

namespace shoal {

// The health code whose checks explain all those of `code`, and which has no cause itself; empty: there is none. Errors
// always stand by themselves.
std::string_view CauseOf(const pb::Overview& overview, std::string_view code);

// A line for each check that has this cause.
std::string EffectsText(const pb::Overview& overview, std::string_view cause, std::string_view indent);
// A line for each different next step of those.
std::string AdviceForEffects(const pb::Overview& overview, std::string_view cause, std::string_view indent);

// Chunks are short of copies or parts, and each has as many as there are live servers.
bool LacksSpareServer(const pb::Overview& overview);

}  // namespace shoal

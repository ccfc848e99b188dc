// Finds the health problems of a cluster that are only consequences of another problem.
#pragma once

#include <string>
#include <string_view>

namespace shoal::pb {
class Overview;
}

namespace shoal {

// Returns the code of the root problem that explains all health checks with `code`, or "" if there is none. Checks of
// error severity are never treated as consequences.
std::string_view CauseOf(const pb::Overview& overview, std::string_view code);

// Returns one line for each health check that is a consequence of `cause`.
std::string EffectsText(const pb::Overview& overview, std::string_view cause, std::string_view indent);
// Returns one line of advice for each distinct next step of the health checks that are consequences of `cause`.
std::string AdviceForEffects(const pb::Overview& overview, std::string_view cause, std::string_view indent);

// Returns whether the only reason why chunks lack replicas or erasure-coded parts is that there are too few servers:
// each such chunk already has at least as many replicas or parts as there are live servers.
bool LacksSpareServer(const pb::Overview& overview);

}  // namespace shoal

// Builds the answer to /api/overview, from which the web page draws all but its charts and events.
#pragma once

#include <nlohmann/json_fwd.hpp>

namespace shoal {

namespace pb {
class TopResponse;
}

// Returns the JSON of `shoal status`, with the words of the commands added, so that the page need not invent its own:
// each problem's next step, the state of recovery and rebalancing, each quota's use, and the lists of `shoal top`.
nlohmann::ordered_json PageOverview(const pb::TopResponse& top);

}  // namespace shoal

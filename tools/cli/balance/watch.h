// WatchBalance: REBALANCE for commands that wait.
#pragma once

#include <functional>
#include <optional>

#include "common/proto/balance.pb.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {

// Asks once a second, shows how far it is (with --json an object a line), until `done` says so. A metaserver that is
// away is waited for, for a while. Gives the last answer. `own_time`, asked after `done`: the seconds left of the part
// that the command waits for, which are then shown in place of those of all moves.
Result<pb::RebalanceResponse> WatchBalance(ClusterCommand& command,
                                           const std::function<bool(const pb::RebalanceResponse&)>& done,
                                           const std::function<std::optional<uint64_t>()>& own_time = {});

}  // namespace shoal::cli

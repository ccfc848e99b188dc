#include "common/cluster/states.h"

#include "common/proto/balance.pb.h"
#include "common/proto/check.pb.h"
#include "common/proto/meta.pb.h"

namespace shoal {

std::optional<ServerState> StateIn(const pb::ServerStatus& server) { return FromWord<ServerState>(server.state()); }
std::optional<DiskCondition> StateIn(const pb::DiskStatus& disk) { return FromWord<DiskCondition>(disk.state()); }
std::optional<BalancerState> StateIn(const pb::RebalanceResponse& balancer) {
  return FromWord<BalancerState>(balancer.state());
}
std::optional<DrainState> StateIn(const pb::BalancedServer& server) { return FromWord<DrainState>(server.state()); }
std::optional<ScrubVerdict> VerdictIn(const pb::ScrubFinding& finding) {
  return FromWord<ScrubVerdict>(finding.what());
}

}  // namespace shoal

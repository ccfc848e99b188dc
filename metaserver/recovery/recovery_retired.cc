// How a recovery uses retired replicas: those that have left the chunk's replica list but are not deleted yet.
#include <algorithm>

#include "metaserver/chunks/retired.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/chunkservers.h"

namespace shoal::meta {

std::vector<Recovery::Member> Recovery::RetiredMembers(const RecoveryRequest& request,
                                                       const pb::ChunkRecord& record) const {
  std::vector<Member> members;
  for (const pb::ReplicaRecord& retired : record.retired()) {
    const bool current = IsCurrent(life_, record, retired);
    const bool asked = request.accept_old || (current && retired.instance() == request.recall.value);
    if (!asked || retired.part() || !servers_.IsLive(retired.server())) continue;
    members.push_back({.replica = retired, .retired = true});
    if (!current) members.back().replica.clear_digest();
  }
  return members;
}

// Removes from the plan the retired (not yet deleted) replicas that did not answer or are missing, so that the recovery
// does not wait for them. Also removes those that may be old copies, unless the operator accepts old data.
void Recovery::SiftRetired(Plan* plan) {
  std::erase_if(plan->members, [plan](const Member& m) {
    if (!m.retired || (m.frozen.exists() && !IsSuspect(m.holds))) return false;
    if (m.frozen.exists()) plan->outdated = InstanceId(m.replica.instance());
    return !plan->accept_old || !m.frozen.exists();
  });
}

void Recovery::FillRetired(const Plan& plan, pb::SetVersionRequest* request) const {
  for (const pb::ReplicaRecord& retired : plan.record.retired()) {
    const ServerEntry* entry = servers_.registry().Find(ServerId(retired.server()));
    if (retired.part() || retired.instance() == request->instance() || !servers_.IsLive(retired.server())) continue;
    pb::Replica* donor = request->add_retired();
    donor->set_server(retired.server());
    donor->set_instance(retired.instance());
    donor->set_address(entry->address);
  }
}

// Excludes each retired replica (one that awaits deletion) whose server has another replica in this recovery, because
// the chunk's record may list only one per server. Requires that in the plan, retired replicas follow the chunk's
// current ones.
void Recovery::LeaveOutRivals(Plan* plan) {
  std::set<uint32_t> servers;
  for (Member& m : plan->members) {
    if (!m.left_out && !servers.insert(m.replica.server()).second && m.retired) m.left_out = true;
  }
}

}  // namespace shoal::meta

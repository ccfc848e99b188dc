#include "metaserver/survey/policy_watch.h"

#include "common/proto/events.pb.h"
#include "common/report/policy.h"
#include "metaserver/policy/sweeper.h"
#include "metaserver/txn/policy_table.h"

namespace shoal::meta {

PolicyWatch::PolicyWatch(const ChunkContext& context, Metrics& metrics, PolicySweeper& sweeper)
    : ChunkContext(context),
      sweeper_(sweeper),
      coded_chunks_(metrics.gauge("shoal_metaserver_coded_chunks", "Chunks that are stored as parts")),
      coded_bytes_(metrics.gauge("shoal_metaserver_coded_bytes", "File data in coded chunks")),
      saved_bytes_(metrics.gauge("shoal_metaserver_saved_bytes", "Disk space that coding saves against copies")),
      left_bytes_(metrics.gauge("shoal_metaserver_policy_left_bytes", "File data to convert or move for a policy")),
      paused_(metrics.gauge("shoal_metaserver_policy_paused", "1 while storage policies are paused")) {
  for (int reason = 0; reason < pb::PolicyWait::Reason_ARRAYSIZE; ++reason) {
    if (!pb::PolicyWait::Reason_IsValid(reason)) continue;
    waiting_.emplace(
        reason, &metrics.gauge("shoal_metaserver_policy_waiting_chunks", "Chunks that can't follow their policy now",
                               Label("reason", WaitName(reason))));
  }
}

Task<void> PolicyWatch::Refresh() { return sweeper_.Refresh(); }

void PolicyWatch::Fill(pb::Overview* out) const {
  if (policies_.in_use()) sweeper_.Fill(out->mutable_policies());
}

void PolicyWatch::SetGauges() {
  pb::Overview overview;
  Fill(&overview);
  const pb::PolicyOverview& all = overview.policies();
  coded_chunks_.Set(static_cast<int64_t>(all.coded_chunks()));
  coded_bytes_.Set(static_cast<int64_t>(all.coded_bytes()));
  saved_bytes_.Set(all.saved_bytes());
  left_bytes_.Set(static_cast<int64_t>(all.left_bytes()));
  paused_.Set(all.paused());
  std::map<int, int64_t> chunks;
  for (const pb::PolicyWait& wait : all.waits()) chunks[wait.reason()] += static_cast<int64_t>(wait.chunks());
  for (const auto& [reason, gauge] : waiting_) gauge->Set(chunks[reason]);
}

}  // namespace shoal::meta

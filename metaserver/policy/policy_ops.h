// PolicyOps: handles the POLICY request, which shows, sets, applies, pauses and resumes storage policies.
#pragma once

#include "common/proto/copies.pb.h"
#include "common/proto/policy.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class CopiesSetter;
class PolicySweeper;

// Handles POLICY requests. Each change is one atomic batch, is durable when it is answered, and is harmless when
// repeated. The CopiesSetter then applies it to the files and chunks. Namespace thread; owner: ChunkService.
class PolicyOps : ChunkContext {
 public:
  PolicyOps(const ChunkContext& context, CopiesSetter& setter, PolicySweeper& sweeper)
      : ChunkContext(context), setter_(setter), sweeper_(sweeper) {}
  void Register() { driver_.OnTask(pb::POLICY, this, &PolicyOps::Answer); }

 private:
  Task<Result<TxnId>> Answer(CallInfo info, const pb::PolicyRequest& request, pb::PolicyResponse& response);
  // Steps of the metadata operation that Answer runs. Act fills `response` with the path's current policy, and the
  // others expect it to be filled.
  Status Act(View& view, const CallInfo& info, const pb::PolicyRequest& request, pb::PolicyResponse* response);
  Status Set(View& view, const CallInfo& info, const pb::PolicyRequest& request, pb::PolicyResponse* response);
  Status Apply(View& view, const CallInfo& info, const pb::PolicyRequest& request, pb::PolicyResponse* response);
  Status Mark(View& view, const pb::PolicyRequest& request, pb::CopiesRun order, pb::PolicyResponse* response);
  Status Pause(View& view, const CallInfo& info, bool paused);
  void Note(View& view, const CallInfo& info, InodeId inode, std::string text);

  CopiesSetter& setter_;
  PolicySweeper& sweeper_;
};

}  // namespace shoal::meta

// PolicyOps: POLICY.
#pragma once

#include "common/proto/copies.pb.h"
#include "common/proto/policy.pb.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Chunkservers;
class CopiesSetter;
class Journal;
class PolicySweeper;
class Primacy;

// Every change is one batch, durable when it is answered, and harmless when repeated. The CopiesSetter carries it to
// the files and chunks. Namespace thread; owner: ChunkService.
class PolicyOps {
 public:
  // `primacy`: null without standbys.
  PolicyOps(Driver& driver, Journal& journal, const Primacy* primacy, const Chunkservers& servers, CopiesSetter& setter,
            PolicySweeper& sweeper)
      : driver_(driver), journal_(journal), primacy_(primacy), servers_(servers), setter_(setter), sweeper_(sweeper) {}
  void Register() { driver_.OnTask(pb::POLICY, this, &PolicyOps::Answer); }

 private:
  Task<Result<TxnId>> Answer(CallInfo info, const pb::PolicyRequest& request, pb::PolicyResponse& response);
  // Parts of its operation. For all but the first, `response` describes the path as it was.
  Status Act(View& view, const pb::PolicyRequest& request, pb::PolicyResponse* response);
  Status Set(View& view, const pb::PolicyRequest& request, pb::PolicyResponse* response);
  Status Apply(View& view, const pb::PolicyRequest& request, pb::PolicyResponse* response);
  Status Mark(View& view, const pb::PolicyRequest& request, pb::CopiesRun order, pb::PolicyResponse* response);
  Status Pause(View& view, bool paused);
  void Note(View& view, InodeId inode, std::string text);

  Driver& driver_;
  Journal& journal_;
  const Primacy* primacy_;
  const Chunkservers& servers_;
  CopiesSetter& setter_;
  PolicySweeper& sweeper_;
};

}  // namespace shoal::meta

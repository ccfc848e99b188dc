// CHECK_POLICY: how far the files below a path are as their policies want them, or what a policy would do to them.
#pragma once

#include "metaserver/policy/sweeper.h"
#include "metaserver/survey/walk_method.h"

namespace shoal::meta {

// By the sweep's judgement. Leaves out what only the trash or snapshots hold, since no new policy reaches that. On the
// thread that steps.
class PolicyVisitor final : public WalkVisitor {
 public:
  explicit PolicyVisitor(PolicySweeper& sweeper) : sweeper_(sweeper) {}
  Status BeginPage(const pb::CheckPolicyRequest& request, pb::CheckPolicyResponse* response);
  void EndPage(const FileWalk& walk, pb::CheckPolicyResponse* response);
  void BeginFile(const std::string& path, InodeId inode, const pb::InodeRecord& record) override;
  void BeginHeldFile(const std::string&, InodeId, const pb::InodeRecord&) override { held_ = true; }
  void Chunk(uint64_t index, ChunkId chunk, const pb::ChunkRecord& record) override;
  void EndFile() override {}
  bool Full() const override { return false; }

 private:
  Verdict Forecast(pb::ChunkRecord record);

  PolicySweeper& sweeper_;
  pb::CheckPolicyRequest request_;
  PolicyContext context_;
  PolicyTally tally_;
  pb::CheckPolicyResponse sums_;
  // Of the present file.
  bool held_ = false;
  uint64_t size_ = 0;
  uint32_t policy_ = 0;
};
using PolicyMethod = WalkMethod<pb::CheckPolicyRequest, pb::CheckPolicyResponse, PolicyVisitor>;

}  // namespace shoal::meta

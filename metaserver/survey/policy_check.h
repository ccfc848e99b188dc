// CHECK_POLICY: reports how far the files below a path comply with their storage policies, or what a new policy would
// change.
#pragma once

#include "metaserver/policy/sweeper.h"
#include "metaserver/survey/walk_method.h"

namespace shoal::meta {

// Counts the chunks of a tree walk by whether they comply with their storage policy, using the same rules as the
// background PolicySweeper. Skips data that only the trash or snapshots keep, since a new policy does not apply to it.
// Runs on the walk's thread.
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
  // These describe the file being visited. `held_` is true if it exists only in the trash or in a snapshot.
  bool held_ = false;
  uint64_t size_ = 0;
  uint32_t policy_ = 0;
};
using PolicyMethod = WalkMethod<pb::CheckPolicyRequest, pb::CheckPolicyResponse, PolicyVisitor>;

}  // namespace shoal::meta

// CHECK_PLACEMENT: which chunks could be spread better over racks and hosts?
#pragma once

#include "common/proto/servers.pb.h"
#include "metaserver/registry/health.h"
#include "metaserver/survey/walk_method.h"

namespace shoal::meta {

// By the same judgement as FSCK's "misplaced", of chunks that are short of copies, too. On the thread that steps.
class PlacementVisitor final : public WalkVisitor {
 public:
  PlacementVisitor(const Chunkservers& servers, const KnownDamage& damage, const PolicyTable& policies)
      : servers_(servers), damage_(damage), policies_(policies) {}
  Status BeginPage(const pb::CheckPlacementRequest& request, pb::CheckPlacementResponse* response);
  void EndPage(const FileWalk& walk, pb::CheckPlacementResponse* response);
  void BeginFile(const std::string& path, InodeId inode, const pb::InodeRecord& record) override;
  void Chunk(uint64_t index, ChunkId chunk, const pb::ChunkRecord& record) override;
  void EndFile() override {}
  bool Full() const override;

 private:
  const Chunkservers& servers_;
  const KnownDamage& damage_;
  const PolicyTable& policies_;
  std::unique_ptr<const ClusterHealth> health_;
  pb::CheckPlacementResponse* response_ = nullptr;
  size_t bytes_ = 0;
  std::string path_;
  InodeId inode_;
  uint64_t files_ = 0, chunks_ = 0, found_ = 0;
};
using PlacementMethod = WalkMethod<pb::CheckPlacementRequest, pb::CheckPlacementResponse, PlacementVisitor>;

}  // namespace shoal::meta

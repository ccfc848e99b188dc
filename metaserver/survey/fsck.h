// FSCK: is every file under a path safe?
#pragma once

#include "metaserver/registry/health.h"
#include "metaserver/survey/walk_method.h"

namespace shoal::meta {

// Judges each chunk by its record in the snapshot and by the servers as they are at that moment. Nothing is read from
// chunkservers (that is what SCRUB does). Bounded: an answer names so many files, and so many ranges of each. On the
// thread that steps.
class FsckVisitor final : public WalkVisitor {
 public:
  FsckVisitor(const Chunkservers& servers, const KnownDamage& damage, const PolicyTable& policies);
  Status BeginPage(const pb::FsckRequest& request, pb::FsckResponse* response);
  void EndPage(const FileWalk& walk, pb::FsckResponse* response);
  void BeginFile(const std::string& path, InodeId inode, const pb::InodeRecord& record) override;
  void Chunk(uint64_t index, ChunkId chunk, const pb::ChunkRecord& record) override;
  // These count in files_by_safety, but not in `files` and `bytes`.
  void BeginHeldFile(const std::string& label, InodeId inode, const pb::InodeRecord& record) override;
  std::string* ReportedPath() override;
  void EndFile() override;
  bool Full() const override;

 private:
  void AddRange(uint64_t begin, uint64_t end, pb::Safety safety);

  const Chunkservers& servers_;
  const KnownDamage& damage_;
  const PolicyTable& policies_;
  std::unique_ptr<const ClusterHealth> health_;
  pb::FsckResponse* response_ = nullptr;
  size_t bytes_ = 0;
  std::string not_known_;  // of any page
  pb::CheckTotals totals_;
  pb::CheckedFile file_;
};
using FsckMethod = WalkMethod<pb::FsckRequest, pb::FsckResponse, FsckVisitor>;

}  // namespace shoal::meta

// SAFE_TO_STOP: what would become of the files if some chunkservers were stopped?
#pragma once

#include <set>

#include "common/proto/servers.pb.h"
#include "metaserver/registry/health.h"
#include "metaserver/survey/walk_method.h"

namespace shoal::meta {

// Servers that are away already, or in maintenance and may be stopped at any moment, are no help; a copy on one that is
// being emptied can be read, but does not last. A file of which the servers have nothing is fine. What a server has
// counts also when it is down: whoever takes it away takes that. On the thread that steps.
class StopVisitor final : public WalkVisitor {
 public:
  StopVisitor(Chunkservers& servers, const KnownDamage& damage, const uint32_t& default_copies)
      : servers_(servers), damage_(damage), default_copies_(default_copies) {}
  // A server that has just returned counts only when others have reached it.
  Task<void> Prepare() { return servers_.AwaitProbes(); }
  // kNotFound: no such server.
  Status BeginPage(const pb::SafeToStopRequest& request, pb::SafeToStopResponse* response);
  void EndPage(const FileWalk& walk, pb::SafeToStopResponse* response);
  void BeginFile(const std::string& path, InodeId inode, const pb::InodeRecord& record) override;
  void Chunk(uint64_t index, ChunkId chunk, const pb::ChunkRecord& record) override;
  std::string* ReportedPath() override { return worse_ ? file_.mutable_path() : nullptr; }
  void EndFile() override;
  bool Full() const override;

 private:
  Chunkservers& servers_;
  const KnownDamage& damage_;
  const uint32_t& default_copies_;
  std::unique_ptr<const ClusterHealth> health_;
  std::set<uint32_t> stopped_;
  pb::SafeToStopResponse* response_ = nullptr;
  size_t bytes_ = 0;
  pb::StoppedFile file_;
  bool worse_ = false;  // the file has a chunk with no copy left, or one of several
  uint64_t files_ = 0, unreadable_ = 0, one_copy_ = 0;
};
using StopMethod = WalkMethod<pb::SafeToStopRequest, pb::SafeToStopResponse, StopVisitor>;

}  // namespace shoal::meta

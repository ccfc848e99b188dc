// SAFE_TO_STOP: what would become of the files if some chunkservers were stopped?
#pragma once

#include <set>

#include "common/proto/servers.pb.h"
#include "metaserver/registry/health.h"
#include "metaserver/survey/chunk_moment.h"
#include "metaserver/survey/walk_method.h"

namespace shoal::meta {

// Finds the files that would become unreadable, or be left with one copy, if the given chunkservers were stopped.
// Replicas on servers that are already down, or in maintenance and so may stop at any moment, don't count as remaining.
// A replica on a server that is being drained keeps a file readable, but does not count as a lasting copy.
//
// A file is reported only if it has data on a server that would stop. That includes one that is down already, since
// removing it would lose that data for good. The WalkVisitor methods run on the walk's background thread.
class StopVisitor final : public WalkVisitor, ChunkContext {
 public:
  StopVisitor(const ChunkContext& context, ChunkMoments& moments) : ChunkContext(context), moments_(moments) {}
  // Waits a few seconds at most for network probes to reach the servers that have just returned. Until then their
  // replicas would not count as remaining.
  Task<void> Prepare() { return servers_.AwaitProbes(); }
  // Starts one page of the reply. Fails with kNotFound if the request names an unknown server.
  Status BeginPage(const pb::SafeToStopRequest& request, pb::SafeToStopResponse* response);
  // Tries to avoid walking all files in a large cluster, by reading only the chunks of the servers that would stop or
  // can't be relied on. Returns kDone if none of those chunks would be endangered, kWalk if the files must be walked,
  // and kGoesOn if `until` has passed first. Applies only if the request does not need the number of files.
  Task<Result<Shortcut>> TryShortcut(SteadyTime until);
  void EndPage(const FileWalk& walk, pb::SafeToStopResponse* response);
  void BeginFile(const std::string& path, InodeId inode, const pb::InodeRecord& record) override;
  void Chunk(uint64_t index, ChunkId chunk, const pb::ChunkRecord& record) override;
  std::string* ReportedPath() override { return worse_ ? file_.mutable_path() : nullptr; }
  void EndFile() override;
  bool Full() const override;

 private:
  // Returns 0 if stopping the servers would make the chunk unreadable, and 1 if it would leave a redundant chunk with
  // at most one lasting copy. Returns nullopt if the chunk would not be endangered.
  std::optional<uint32_t> LeftIfWorse(const pb::ChunkRecord& record) const;
  std::optional<ServerId> NextToSearch() const;

  ChunkMoments& moments_;
  std::optional<ChunkMoment> moment_;  // the chunk records that TryShortcut scans; `place_` is its position
  ChunkMoment::Place place_{.done = true};
  std::set<ServerId> searched_;
  bool walks_ = false;
  std::unique_ptr<const ClusterHealth> health_;
  std::set<uint32_t> stopped_;
  pb::SafeToStopResponse* response_ = nullptr;
  size_t bytes_ = 0;
  pb::StoppedFile file_;
  bool worse_ = false;  // the current file has a chunk that would lose its last copy or its redundancy
  uint64_t files_ = 0, unreadable_ = 0, one_copy_ = 0;
};
using StopMethod = WalkMethod<pb::SafeToStopRequest, pb::SafeToStopResponse, StopVisitor>;

}  // namespace shoal::meta

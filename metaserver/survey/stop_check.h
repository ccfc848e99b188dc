// SAFE_TO_STOP: what would become of the files if some chunkservers were stopped?
#pragma once

#include <set>

#include "common/proto/servers.pb.h"
#include "metaserver/registry/health.h"
#include "metaserver/survey/chunk_moment.h"
#include "metaserver/survey/walk_method.h"

namespace shoal::meta {

// Servers that are away already, or in maintenance and may be stopped at any moment, are no help; a copy on one that is
// being emptied can be read, but does not last. A file of which the servers have nothing is fine. What a server has
// counts also when it is down: whoever takes it away takes that. On the thread that steps.
class StopVisitor final : public WalkVisitor, ChunkContext {
 public:
  StopVisitor(const ChunkContext& context, ChunkMoments& moments) : ChunkContext(context), moments_(moments) {}
  // A server that has just returned counts only when others have reached it.
  Task<void> Prepare() { return servers_.AwaitProbes(); }
  // kNotFound: no such server.
  Status BeginPage(const pb::SafeToStopRequest& request, pb::SafeToStopResponse* response);
  // Among many chunks, it first reads only those of the servers that are no help. If none of them would be worse off,
  // no file has to be looked at. Only for a caller that does without the count of files.
  Task<Result<Shortcut>> TryShortcut(SteadyTime until);
  void EndPage(const FileWalk& walk, pb::SafeToStopResponse* response);
  void BeginFile(const std::string& path, InodeId inode, const pb::InodeRecord& record) override;
  void Chunk(uint64_t index, ChunkId chunk, const pb::ChunkRecord& record) override;
  std::string* ReportedPath() override { return worse_ ? file_.mutable_path() : nullptr; }
  void EndFile() override;
  bool Full() const override;

 private:
  // The copies that would be left, up to 1. Nothing: it would be no worse off.
  std::optional<uint32_t> LeftIfWorse(const pb::ChunkRecord& record) const;
  std::optional<ServerId> NextToSearch() const;

  ChunkMoments& moments_;
  std::optional<ChunkMoment> moment_;  // of the shortcut, as are the next
  ChunkMoment::Place place_{.done = true};
  std::set<ServerId> searched_;
  bool walks_ = false;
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

#include "metaserver/survey/placement_check.h"

#include "common/base/test_cap.h"
#include "metaserver/placement/replica_list.h"

namespace shoal::meta {
namespace {

const int kPlacementChunks = TestCap<int>(500);    // a reply ends once it lists this many chunks
constexpr size_t kPlacementNameBytes = 256 << 10;  // or once its paths total this many bytes

}  // namespace

Status PlacementVisitor::BeginPage(const pb::CheckPlacementRequest&, pb::CheckPlacementResponse* response) {
  health_ = std::make_unique<ClusterHealth>(servers_, damage_, policies_);
  response_ = response;
  bytes_ = 0;
  return {};
}

void PlacementVisitor::EndPage(const FileWalk&, pb::CheckPlacementResponse* response) {
  response->set_files(files_);
  response->set_chunks(chunks_);
  response->set_chunks_found(found_);
}

void PlacementVisitor::BeginFile(const std::string& path, InodeId inode, const pb::InodeRecord&) {
  path_ = path;
  inode_ = inode;
  files_++;
}

void PlacementVisitor::Chunk(uint64_t index, ChunkId chunk, const pb::ChunkRecord& record) {
  if (!record.written() || !IsFirstVisit(chunk, record)) return;
  chunks_++;
  ClusterHealth::Spread spread = health_->SpreadOf(record);
  const auto most = IsCoded(record) ? health_->CrowdingOf(record) : ClusterHealth::Crowding();
  if (IsCoded(record) ? !most.misplaced : spread.good()) return;
  found_++;
  bytes_ += path_.size();
  pb::PlacedChunk* found = response_->add_found();
  found->set_path(path_);
  found->set_inode(inode_.value);
  found->set_index(index);
  found->set_chunk(chunk.value);
  for (const pb::ReplicaRecord& piece : PiecesOf(record)) found->add_servers(piece.server());
  found->set_racks(static_cast<uint32_t>(spread.racks));
  found->set_racks_possible(static_cast<uint32_t>(spread.racks_possible));
  found->set_hosts(static_cast<uint32_t>(spread.hosts));
  found->set_hosts_possible(static_cast<uint32_t>(spread.hosts_possible));
  found->set_k(record.coding().k());
  found->set_m(record.coding().m());
  found->set_most_in_rack(static_cast<uint32_t>(most.in_rack));
  found->set_most_on_host(static_cast<uint32_t>(most.on_host));
}

bool PlacementVisitor::Full() const {
  return response_->found_size() >= kPlacementChunks || bytes_ >= kPlacementNameBytes;
}

}  // namespace shoal::meta

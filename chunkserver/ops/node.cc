#include "chunkserver/ops/node.h"

#include <algorithm>

#include "common/base/clock.h"

namespace shoal {

int64_t ServerLease::NowNs() { return BootNow().count(); }

Status ServerLease::Check(ChunkMetrics& metrics) const {
  if (valid()) return {};
  metrics.refused_lease.Add();
  return Fail(ErrorCode::kLeaseLapsed, "this chunkserver has no valid lease from the metaserver");
}

void CreateFloor::RaiseAll(uint64_t lease) {
  std::lock_guard lock(mutex_);
  all_ = std::max(all_, lease);
}

void CreateFloor::Raise(ChunkId chunk, uint64_t lease) {
  std::lock_guard lock(mutex_);
  if (chunks_.size() >= kMaxChunks) {
    // The map is full, so replace its lower half by one floor for all chunks, at the median. Erasure coding fills the
    // map steadily, and using the highest floor would stop writers with current grants from creating replicas.
    std::vector<uint64_t> floors;
    floors.reserve(chunks_.size());
    for (const auto& [other, floor] : chunks_) floors.push_back(floor);
    const auto median = floors.begin() + kMaxChunks / 2;
    std::ranges::nth_element(floors, median);
    all_ = std::max(all_, *median);
    std::erase_if(chunks_, [this](const auto& own) { return own.second <= all_; });
  }
  uint64_t& floor = chunks_[chunk];
  floor = std::max(floor, lease);
}

bool CreateFloor::Allows(ChunkId chunk, uint64_t lease) const {
  std::lock_guard lock(mutex_);
  const auto own = chunks_.find(chunk);
  return lease > all_ && (own == chunks_.end() || lease > own->second);
}

Node::Node(Metrics& m, const ClusterKey& key, std::string name) : metrics(m) {
  for (RpcContext* context : {&network, &control}) {
    context->key = key;
    context->role = pb::ROLE_CHUNKSERVER;
    context->name = name;
  }
}

}  // namespace shoal

#include "common/cluster/compare_replicas.h"

#include <algorithm>

#include "common/base/test_cap.h"
#include "common/cluster/inventory.h"

namespace shoal {
namespace {

const size_t kListedAtOnce = TestCap<size_t>(4096);
// Cap on the number of replicas that a request may ask to have listed in one answer. The answer may overshoot to nearly
// twice this, which still fits in a message.
constexpr uint32_t kMostListed = 20'000;

// Goes through the replicas in the order of their chunks.
class ReplicaCursor {
 public:
  ReplicaCursor(ListReplicas list, uint64_t first) : list_(list), page_(list(ChunkId(first), kListedAtOnce)) {
    NoteEnd();
  }
  bool HasUpTo(uint64_t last) {
    if (next_ == page_.size() && more_) {
      page_ = list_(ChunkId(end_ + 1), kListedAtOnce);
      next_ = 0;
      NoteEnd();
    }
    return next_ < page_.size() && page_[next_].chunk() <= last;
  }
  pb::ReplicaReport Take() { return std::move(page_[next_++]); }

 private:
  void NoteEnd() {
    if (!page_.empty()) end_ = page_.back().chunk();
    more_ = page_.size() >= kListedAtOnce && end_ != UINT64_MAX;
  }

  ListReplicas list_;
  std::vector<pb::ReplicaReport> page_;
  size_t next_ = 0;
  uint64_t end_ = 0;  // id of the last chunk in `page_`; the next page starts after it
  bool more_ = false;
};

bool AreRangesAscending(const pb::CompareReplicasRequest& request) {
  const auto& ranges = request.ranges();
  return !ranges.empty() && ranges[0].last() >= request.first() &&
         std::ranges::adjacent_find(ranges, std::greater_equal(), &pb::CompareReplicasRequest::Range::last) ==
             ranges.end();
}

}  // namespace

Result<pb::CompareReplicasResponse> CompareReplicas(const pb::CompareReplicasRequest& request, ListReplicas list) {
  if (!AreRangesAscending(request))
    return Fail(ErrorCode::kInvalidArgument, "the ranges of an inventory must be ascending, and at least one");
  const size_t most = std::clamp(request.most(), 1u, kMostListed);
  pb::CompareReplicasResponse response;
  ReplicaCursor cursor(list, request.first());
  std::vector<pb::ReplicaReport> have;
  for (int i = 0; i < request.ranges_size() && static_cast<size_t>(response.replicas_size()) < most; ++i) {
    const pb::CompareReplicasRequest::Range& range = request.ranges(i);
    have.clear();
    uint64_t digest = 0;
    bool bad = false;
    // Once `most` replicas are collected, take only the remaining ones of the last chunk, so that an answer never ends
    // between two replicas of one chunk.
    while (cursor.HasUpTo(have.size() < most ? range.last() : have.back().chunk())) {
      const pb::ReplicaReport& replica = have.emplace_back(cursor.Take());
      digest +=
          ReplicaDigest(ChunkId(replica.chunk()), ChunkVersion(replica.version()), InstanceId(replica.instance()));
      bad |= replica.bad();
    }
    const bool cut = have.size() >= most && cursor.HasUpTo(range.last());
    response.set_last(cut ? have.back().chunk() : range.last());
    if (!cut && !bad && digest == range.digest()) continue;
    response.add_differing(static_cast<uint32_t>(i));
    for (pb::ReplicaReport& replica : have) *response.add_replicas() = std::move(replica);
  }
  return response;
}

}  // namespace shoal

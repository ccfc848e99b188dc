#include "metaserver/registry/damage.h"

#include <algorithm>

namespace shoal::meta {

void KnownDamage::AddLost(ChunkId chunk, std::set<uint32_t> blocks) {
  if (blocks.empty()) return;
  LostBlocks& lost = lost_blocks[chunk];
  for (auto [first, last] : lost.ranges) {
    for (uint32_t block = first; block <= last; ++block) blocks.insert(block);
  }
  lost = {.first = *blocks.begin(), .count = blocks.size()};
  for (uint32_t block : blocks) {
    if (lost.ranges.empty() || lost.ranges.back().second + 1 != block) lost.ranges.emplace_back(block, block);
    lost.ranges.back().second = block;
  }
}

constexpr size_t kMaxDoubts = 4096;

void KnownDamage::AddDoubt(ChunkId chunk, TxnId txn) {
  doubt_txn = txn;
  if (doubts.size() == kMaxDoubts) doubts.pop_front();
  doubts.emplace_back(txn, chunk);
}

bool KnownDamage::IsDoubtedSince(ChunkId chunk, TxnId txn) const {
  if (doubt_txn <= txn) return false;
  if (doubts.empty() || (doubts.size() == kMaxDoubts && doubts.front().first > txn)) return true;
  return std::ranges::any_of(doubts, [&](const auto& doubt) { return doubt.first > txn && doubt.second == chunk; });
}

}  // namespace shoal::meta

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

void KnownDamage::AddDoubt(const Doubt& doubt) {
  doubt_txn = doubt.txn;
  if (doubts.size() == kMaxDoubts) {
    doubts_begin = doubts.front().txn;
    doubts.pop_front();
  }
  doubts.push_back(doubt);
}

TxnId KnownDamage::LastDoubtOf(InodeId inode) const {
  const auto last = std::ranges::find(doubts.rbegin(), doubts.rend(), inode, &Doubt::inode);
  return last == doubts.rend() ? doubts_begin : last->txn;
}

bool KnownDamage::IsDoubtedSince(ChunkId chunk, TxnId txn) const {
  const auto is_meant = [&](const Doubt& doubt) { return doubt.txn > txn && doubt.chunk == chunk; };
  return doubts_begin > txn || (doubt_txn > txn && std::ranges::any_of(doubts, is_meant));
}

}  // namespace shoal::meta

#include "metaserver/chunks/damage.h"

#include <algorithm>

namespace shoal::meta {
namespace {

constexpr size_t kMostLossyChunks = 10000;
constexpr size_t kMostRangesOfChunk = 64;

}  // namespace

void KnownDamage::AddLost(ChunkId chunk, std::set<uint32_t> blocks) {
  if (blocks.empty() || (lost_blocks.size() >= kMostLossyChunks && !lost_blocks.contains(chunk))) return;
  LostBlocks& lost = lost_blocks[chunk];
  if (lost.count > 0 && lost.ranges.empty()) {
    lost = {.first = std::min(lost.first, *blocks.begin()), .count = std::max(lost.count, blocks.size())};
    return;
  }
  for (auto [first, last] : lost.ranges) {
    for (uint32_t block = first; block <= last; ++block) blocks.insert(block);
  }
  lost = {.first = *blocks.begin(), .count = blocks.size()};
  for (uint32_t block : blocks) {
    if (lost.ranges.empty() || lost.ranges.back().second + 1 != block) lost.ranges.emplace_back(block, block);
    lost.ranges.back().second = block;
  }
  if (lost.ranges.size() > kMostRangesOfChunk) lost.ranges = {};
}

}  // namespace shoal::meta

#include "client/disk_cache/block_index.h"

#include <algorithm>

#include "common/base/checksum.h"

namespace shoal::client {
namespace {

constexpr size_t kBucketGrowth = 4;  // entries added to a full bucket; doubling would waste a third of the memory

bool IsOfSlice(const CachedExtent& extent, Slice slice) {
  return extent.chunk == slice.chunk && extent.slice_number == slice.number;
}

}  // namespace

BlockIndex::BlockIndex(uint64_t cache_size, std::function<bool(uint32_t)> exists)
    : buckets_(std::clamp<uint64_t>(cache_size / (256 << 10), 1 << 10, 512 << 10)), exists_(std::move(exists)) {}

size_t BlockIndex::BucketOf(Slice slice) const {
  return Checksum(&slice.chunk.value, sizeof slice.chunk.value, slice.number) % buckets_.size();
}

std::vector<CachedExtent> BlockIndex::Find(Slice slice) const {
  std::vector<CachedExtent> found;
  for (const CachedExtent& extent : buckets_[BucketOf(slice)]) {
    if (IsOfSlice(extent, slice) && exists_(extent.segment)) found.push_back(extent);
  }
  return found;
}

void BlockIndex::Add(const CachedExtent& extent) {
  std::vector<CachedExtent>& bucket = buckets_[BucketOf(extent.slice())];
  if (bucket.size() == bucket.capacity()) bucket.reserve(bucket.size() + kBucketGrowth);
  bucket.push_back(extent);
}

std::vector<CachedExtent> BlockIndex::TakeReplaced(Slice slice, BlockSet replaced) {
  std::vector<CachedExtent>& bucket = buckets_[BucketOf(slice)];
  std::erase_if(bucket, [this](const CachedExtent& extent) { return !exists_(extent.segment); });
  std::vector<CachedExtent> taken;
  for (size_t i = bucket.size(); i-- > 0;) {
    const CachedExtent extent = bucket[i];
    if (!IsOfSlice(extent, slice)) continue;
    if ((extent.blocks() & ~replaced).none()) {
      taken.push_back(extent);
      bucket.erase(bucket.begin() + static_cast<ptrdiff_t>(i));
    }
    replaced |= extent.blocks();
  }
  if (bucket.capacity() > bucket.size() + 2 * kBucketGrowth) bucket.shrink_to_fit();
  return taken;
}

}  // namespace shoal::client

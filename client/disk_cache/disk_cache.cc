#include "client/disk_cache/disk_cache.h"

#include <algorithm>

namespace shoal::client {
namespace {

// The most requests with which the uncached ranges (gaps) of one 1 MiB slice are fetched. If there are more gaps, the
// last request fetches all remaining ones, including the cached blocks between them.
constexpr size_t kMostGaps = 8;

}  // namespace

DiskCache::DiskCache(Core& core, Locator& locator, Reader& reader, Metrics& m)
    : core_(core),
      locator_(locator),
      reader_(reader),
      store_(core.loop, core.options.cache, core.options.cache_size, m),
      tables_(core, reader, m),
      hits_(m.counter("shoal_client_cache_hits_total", "Reads of up to 1 MiB that the disk cache served entirely")),
      misses_(m.counter("shoal_client_cache_misses_total", "Those for which it lacked some block")),
      hit_bytes_(m.counter("shoal_client_cache_hit_bytes_total", "Bytes of blocks that the disk cache served")),
      miss_bytes_(m.counter("shoal_client_cache_miss_bytes_total", "Bytes of blocks that it lacked")) {}

bool DiskCache::HasChecksums(const InodeState& state, uint64_t offset) const {
  const std::optional<DataStamp> stamp = tables_.StampOf(state);
  return stamp && tables_.ChunkOf(state.inode, offset / kSliceBytes, *stamp);
}

Task<Result<Payload>> DiskCache::Read(StatePtr state, uint64_t index, uint32_t begin, uint32_t end) {
  co_await store_.Loaded(false);
  const uint64_t slice = index * kChunkSlices + begin / kSliceBytes;
  const std::optional<DataStamp> stamp = tables_.StampOf(*state);
  ChunkId chunk;
  if (stamp) {
    CO_TRY_ASSIGN(chunk, co_await ChunkOf(state, slice));
  }
  if (!chunk) co_return co_await reader_.ReadPiece(state, index, begin, end);
  const uint32_t from = begin % kSliceBytes, to = from + (end - begin), first = from / kBlockSize;
  const FileBlocks blocks{state, *stamp, slice, first, (to - 1) / kBlockSize + 1 - first};
  const BlockStore::Use use{false, WallClock() - BlockStore::kLongUnused.count()};
  store_.CountRead(uint64_t{blocks.count} * kBlockSize);
  CO_TRY_ASSIGN(const BlockStore::Found found, co_await Find(blocks, chunk, use));
  std::vector<Gap> gaps = GapsIn(blocks, found.good);
  (gaps.empty() ? hits_ : misses_).Add();
  if (!gaps.empty()) {
    CO_TRY(co_await FillGaps(blocks, chunk, use, &gaps, nullptr));
  }
  Payload payload;
  uint32_t at = from, missed = 0;
  const auto take = [&](const Buffer& bytes, uint32_t first_block, uint32_t end_block) {
    const uint32_t stop = std::min(to, end_block * kBlockSize);
    if (at < stop) payload.push_back(bytes.Slice(at - first_block * kBlockSize, stop - at));
    at = std::max(at, stop);
  };
  for (const Gap& gap : gaps) {
    take(found.bytes, first, gap.first);
    take(*gap.bytes, gap.first, gap.first + gap.count);
    missed += gap.count;
  }
  take(found.bytes, first, kSliceBlocks);
  hit_bytes_.Add(uint64_t{blocks.count - missed} * kBlockSize);
  miss_bytes_.Add(uint64_t{missed} * kBlockSize);
  co_return payload;
}

Task<Result<ChunkId>> DiskCache::ChunkOf(StatePtr state, uint64_t slice) {
  const std::optional<DataStamp> stamp = tables_.StampOf(*state);
  if (const ChunkId known = stamp ? tables_.ChunkOf(state->inode, slice, *stamp) : ChunkId()) co_return known;
  CO_TRY_ASSIGN(const LocationPtr location, co_await locator_.Find(state, slice / kChunkSlices));
  co_return location->written ? location->chunk : ChunkId();
}

Task<Result<BlockStore::Found>> DiskCache::Find(FileBlocks blocks, ChunkId chunk, BlockStore::Use use) {
  const Slice slice{chunk, blocks.number()};
  if (!store_.IsReadable() || (store_.Has(slice) & blocks.blocks()).none()) co_return BlockStore::Found();
  const Duration timeout = use.warms ? core_.options.timeout : core_.options.read_try;
  CO_TRY_ASSIGN(std::vector<uint64_t> checksums, co_await tables_.Get(blocks, chunk, timeout));
  if (checksums.empty()) co_return BlockStore::Found();
  co_return co_await store_.Read(slice, blocks.first, std::move(checksums), use);
}

std::vector<DiskCache::Gap> DiskCache::GapsIn(const FileBlocks& blocks, const BlockSet& good) {
  std::vector<Gap> gaps;
  for (uint32_t block = blocks.first; block < blocks.first + blocks.count; ++block) {
    if (good[block]) continue;
    const bool follows = !gaps.empty() && gaps.back().first + gaps.back().count == block;
    if (!follows && gaps.size() < kMostGaps) gaps.push_back({block, 0, {}});
    gaps.back().count = block + 1 - gaps.back().first;
  }
  return gaps;
}

Task<Status> DiskCache::FillGaps(FileBlocks blocks, ChunkId chunk, BlockStore::Use use, std::vector<Gap>* gaps,
                                 Tally stored) {
  TaskGroup fetches(core_.loop);
  for (Gap& gap : *gaps) {
    blocks.first = gap.first;
    blocks.count = gap.count;
    fetches.Spawn(Fetch(blocks, chunk, use, stored), &gap.bytes);
  }
  co_await fetches.Join();
  for (const Gap& gap : *gaps) {
    if (!gap.bytes) co_return Fail(gap.bytes.error());
  }
  co_return Status();
}

// A file's last block arrives padded with zeros, and is cached so. If the servers have other bytes in the padding, the
// block won't match checksums that are fetched later, and is simply fetched again.
Task<Result<Buffer>> DiskCache::Fetch(FileBlocks blocks, ChunkId chunk, BlockStore::Use use, Tally stored) {
  const uint32_t begin = blocks.number() * kSliceBytes + blocks.first * kBlockSize;
  CO_TRY_ASSIGN(const Payload payload,
                co_await reader_.ReadPiece(blocks.state, blocks.index(), begin, begin + blocks.count * kBlockSize));
  Buffer bytes = Flatten(payload);
  // If the file has moved to another chunk meanwhile, don't cache the bytes under the old chunk's id: a snapshot or
  // clone may still use that chunk.
  const LocationPtr location = blocks.state->locations.Find(blocks.index());
  if (location && location->chunk != chunk) co_return bytes;
  // Once the blocks are on disk, record their checksums under the stamp (content version) that the file had before the
  // read, since it may be closed by then. If that stamp is outdated, the checksums are never used.
  const auto learn = [this, inode = blocks.state->inode, slice = blocks.slice, stamp = blocks.stamp,
                      first = blocks.first, chunk, stored](const std::vector<uint64_t>& checksums) {
    tables_.Learn(inode, slice, stamp, chunk, first, checksums);
    if (stored) *stored |= BlockRange(first, static_cast<uint32_t>(checksums.size()));
  };
  store_.Write({chunk, blocks.number()}, blocks.first, bytes, use, learn);
  co_return bytes;
}

}  // namespace shoal::client

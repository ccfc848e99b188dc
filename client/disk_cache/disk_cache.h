// DiskCache: reads through a cache on this machine's disk (docs/internals/disk-cache.md).
#pragma once

#include "client/disk_cache/block_store.h"
#include "client/disk_cache/checksum_tables.h"
#include "client/disk_cache/request.h"

namespace shoal::client {

// Serves reads from a cache on the local disk. Blocks are looked up by chunk and offset, but a block is served only if
// it matches the checksum that the chunkservers reported for the file's current content (its DataStamp). All other
// blocks are read from the chunkservers, and normally stored if there is room.
//
// Owner: EngineImpl; lives on its loop. Errors: those of the Reader and the Locator. A bad disk never fails a read, but
// Serve returns kIo if it can't drop blocks.
class DiskCache final : public ReadCache {
 public:
  DiskCache(Core& core, Locator& locator, Reader& reader, Metrics& metrics);

  BlockStore& store() { return store_; }
  bool HasChecksums(const InodeState& state, uint64_t offset) const override;
  Task<Result<Payload>> Read(StatePtr state, uint64_t index, uint32_t begin, uint32_t end) override;
  // Performs one step of a `shoal cache` command on a file. Defined in requests.cc.
  Task<Result<CacheReport>> Serve(StatePtr state, CacheRequest request);

 private:
  // Blocks that the cache lacks.
  struct Gap {
    uint32_t first = 0, count = 0;
    Result<Buffer> bytes;
  };
  using Tally = std::shared_ptr<BlockSet>;
  static std::vector<Gap> GapsIn(const FileBlocks& blocks, const BlockSet& good);

  // Returns the chunk that holds this slice (1 MiB) of the file, or a null id for a hole.
  Task<Result<ChunkId>> ChunkOf(StatePtr state, uint64_t slice);
  Task<Result<BlockStore::Found>> Find(FileBlocks blocks, ChunkId chunk, BlockStore::Use use);
  // Reads blocks from the chunkservers and caches them in the background. Once they are on disk, their bits are set in
  // `stored`, which may be null.
  Task<Result<Buffer>> Fetch(FileBlocks blocks, ChunkId chunk, BlockStore::Use use, Tally stored);
  Task<Status> FillGaps(FileBlocks blocks, ChunkId chunk, BlockStore::Use use, std::vector<Gap>* gaps, Tally stored);

  // Carries out a `shoal cache` request for one slice (1 MiB) of the file. Defined in requests.cc.
  Task<Status> ServeSlice(StatePtr state, uint64_t slice, CacheRequest request, Tally cached, BlockSet* fetched);

  Core& core_;
  Locator& locator_;
  Reader& reader_;
  BlockStore store_;
  ChecksumTables tables_;
  Counter& hits_;
  Counter& misses_;
  Counter& hit_bytes_;
  Counter& miss_bytes_;
};

}  // namespace shoal::client

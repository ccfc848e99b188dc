// ChecksumTables: the checksums that say which cached blocks are current.
#pragma once

#include <list>
#include <optional>
#include <unordered_map>

#include "client/disk_cache/extent.h"
#include "client/read/reader.h"

namespace shoal::client {

// Stays the same only while a file's bytes can't change: under one lease, and between writes here. A plain value.
struct DataStamp {
  uint64_t term = 0;    // LeaseBook::DataTerm
  uint64_t epoch = 0;   // InodeState::data_epoch
  uint64_t change = 0;  // others may write out their mappings although this client holds a lease
  bool operator==(const DataStamp&) const = default;
};

// Blocks of one slice of a file, as of a stamp. A plain value.
struct FileBlocks {
  StatePtr state;
  DataStamp stamp;
  uint64_t slice = 0;  // in the file
  uint32_t first = 0, count = 0;

  uint64_t index() const { return slice / kChunkSlices; }
  uint32_t number() const { return static_cast<uint32_t>(slice % kChunkSlices); }  // of the slice in its chunk
  BlockSet blocks() const { return BlockRange(first, count); }
};

// Keeps checksums slice by slice, in bounded memory. They count only under the stamp that the file had when they were
// asked for, so nobody has to invalidate them. Owner: DiskCache; lives on its loop. No errors.
class ChecksumTables {
 public:
  ChecksumTables(Core& core, Reader& reader, Metrics& metrics);

  // Nothing: the file has no lease, or is being changed here.
  std::optional<DataStamp> StampOf(const InodeState& state) const;
  // The chunk, if any checksums of the slice are here.
  ChunkId ChunkOf(InodeId inode, uint64_t slice, const DataStamp& stamp) const;
  // Fetches them if need be, with the rest of the chunk's if the file is read in order. Empty: they did not come in
  // time. `chunk` is remembered for ChunkOf.
  Task<std::vector<uint64_t>> Get(FileBlocks blocks, ChunkId chunk, Duration timeout);
  // The checksums of blocks that the chunkservers have given under that stamp.
  void Learn(InodeId inode, uint64_t slice, const DataStamp& stamp, ChunkId chunk, uint32_t first,
             std::span<const uint64_t> checksums);

 private:
  struct Key {
    InodeId inode;
    uint64_t slice = 0;
    bool operator==(const Key&) const = default;
  };
  struct Hash {
    size_t operator()(const Key& key) const noexcept { return key.inode.value * 0x9e3779b97f4a7c15ull + key.slice; }
  };
  struct Table {
    DataStamp stamp;
    ChunkId chunk;
    BlockSet known;
    std::vector<uint64_t> checksums;

    size_t bytes() const { return sizeof(Table) + 64 + checksums.capacity() * sizeof(uint64_t); }
  };
  struct Fetch;

  const Table* Find(InodeId inode, uint64_t slice, const DataStamp& stamp) const;
  std::vector<uint64_t> Known(const FileBlocks& blocks) const;
  std::shared_ptr<Fetch> FetchOf(const FileBlocks& blocks, uint64_t slice) const;
  Task<void> Run(std::shared_ptr<Fetch> fetch, ChunkId chunk);
  void Shrink();

  Core& core_;
  Reader& reader_;
  const size_t most_bytes_;
  std::unordered_map<Key, Table, Hash> tables_;
  size_t bytes_ = 0, hand_ = 0;
  std::list<std::shared_ptr<Fetch>> fetches_;
  Counter& fetched_bytes_;
};

}  // namespace shoal::client

// ChecksumTables: the checksums that say which cached blocks are current.
#pragma once

#include <list>
#include <optional>
#include <unordered_map>

#include "client/disk_cache/extent.h"
#include "client/read/reader.h"

namespace shoal::client {

// Identifies a state of a file's content. The stamp stays equal only while the bytes can't change: while this client
// keeps the same lease on the file and does not write to it.
struct DataStamp {
  uint64_t term = 0;    // identifies our lease on the file (LeaseBook::DataTerm)
  uint64_t epoch = 0;   // InodeState::data_epoch, which rises when this client changes the file's data
  uint64_t change = 0;  // the inode's change counter: other clients may write back mmap pages despite our lease
  bool operator==(const DataStamp&) const = default;
};

// A range of blocks within one slice (1 MiB) of a file, and the stamp that identifies the file's content then.
struct FileBlocks {
  StatePtr state;
  DataStamp stamp;
  uint64_t slice = 0;  // the slice's number in the file
  uint32_t first = 0, count = 0;

  uint64_t index() const { return slice / kChunkSlices; }
  // Returns the slice's number within its chunk.
  uint32_t number() const { return static_cast<uint32_t>(slice % kChunkSlices); }
  BlockSet blocks() const { return BlockRange(first, count); }
};

// Keeps the chunkservers' block checksums in bounded memory, one table per MiB of a file. A table is valid only while
// the file has the DataStamp that it had when the checksums were requested, so nobody has to invalidate it.
// Owner: DiskCache; lives on its loop. Errors: see Get.
class ChecksumTables {
 public:
  ChecksumTables(Core& core, Reader& reader, Metrics& metrics);

  // Returns the file's current stamp, or nothing if this client has no lease on the file or is changing it.
  std::optional<DataStamp> StampOf(const InodeState& state) const;
  // Returns the chunk that holds the file's slice, or a null id if none of its checksums are cached under `stamp`.
  ChunkId ChunkOf(InodeId inode, uint64_t slice, const DataStamp& stamp) const;
  // Returns the checksums of `blocks`, or an empty vector if the chunkservers don't send them within `timeout`. Fetches
  // missing ones, along with the rest of the chunk's if the file is read sequentially. Remembers `chunk` for ChunkOf.
  // While no chunkserver serves the chunk, a miss would gain nothing. So Get then waits as a read does, and returns the
  // chunkserver's error after options.timeout.
  Task<Result<std::vector<uint64_t>>> Get(FileBlocks blocks, ChunkId chunk, Duration timeout);
  // Records the checksums of blocks, from `first` on, that were read from chunkservers while the file had `stamp`.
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
  // Starts or joins the request for the checksums of `blocks`, and waits until it ends or is `timeout` old.
  Task<Status> AwaitFetch(FileBlocks blocks, ChunkId chunk, Duration timeout);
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

// BlockStore: the blocks that a client keeps on its own disk.
#pragma once

#include <functional>
#include <list>
#include <unordered_map>

#include "client/disk_cache/block_index.h"
#include "client/disk_cache/disk_threads.h"
#include "client/disk_cache/segment_file.h"
#include "common/base/buffer.h"
#include "common/base/metrics.h"

namespace shoal::client {

// Appends blocks to segment files, and evicts whole segments. When it is full, blocks that programs read replace only
// segments that have long been unused: under plain LRU, a repeated scan of more than its size would never hit. `shoal
// cache warm` may replace more recent ones.
//
// Owner: DiskCache; lives on its loop. Nothing is durable. Only Open has errors: when the disk fails, hangs or is full,
// blocks are not found or not stored, and Trouble says why. No call waits for a silent disk longer than some seconds.
class BlockStore {
 public:
  static constexpr Duration kLongUnused = std::chrono::hours(24);

  // Options of one read or write of the cache: how long to wait for the disk, and what may be evicted.
  struct Use {
    // Set for `shoal cache` commands. They wait longer for the disk, and a single block that they read protects its
    // whole segment file from eviction as recently used.
    bool warms = false;
    // Segments last used before this wall-clock time may be evicted.
    int64_t replace_before_ns = 0;
  };
  // The result of Read. Only the blocks in `good` matched their checksums and may be used.
  struct Found {
    Buffer bytes;  // has room for all requested blocks
    BlockSet good;
  };
  using Stored = std::function<void(const std::vector<uint64_t>& checksums)>;

  BlockStore(EventLoop& loop, std::string path, uint64_t size, Metrics& metrics);

  // ---- block_store_open.cc ----
  // Opens the cache directory. Returns kBusy if another process has locked it, and kInvalidArgument if the path is
  // unsuitable. If the disk fails or hangs, returns success and keeps trying in the background.
  Task<Status> Open(std::string cluster);
  // Starts to open the cache directory, and retries after any error: the previous process may still hold its lock.
  void OpenInBackground(std::string cluster);
  // Waits until the indexes of the segment files are loaded. Gives up two seconds after opening began or, if `patient`,
  // when the disk stops answering.
  Task<void> Loaded(bool patient);
  Task<void> Close();
  std::string Trouble() const;

  // ---- block_store.cc ----
  uint64_t used() const { return used_; }
  uint64_t faults() const { return faults_.value(); }
  bool IsReadable() const { return directory_ && overdue_ == 0 && Now() >= no_reads_until_; }
  // Returns the slice's blocks that are cached, whether or not their content is current.
  BlockSet Has(Slice slice) const;
  // Counts bytes that programs have read, from the cache or from chunkservers. This count is the clock by which unused
  // segments age and become evictable.
  void CountRead(uint64_t bytes) { traffic_ += bytes; }
  // Reads one cached block per checksum, from block `first` on. The result says which blocks matched.
  Task<Found> Read(Slice slice, uint32_t first, std::vector<uint64_t> checksums, Use use);
  // Prepares to store `count` blocks: frees their old copies and evicts segments as `use` allows. Returns false if the
  // blocks can't be stored now, because there is no room or the disk is failing or busy.
  bool MakeRoom(Slice slice, uint32_t first, uint32_t count, Use use);
  // Stores whole blocks in the background, then calls `stored` with their checksums. If the blocks can't be stored,
  // `stored` is not called.
  void Write(Slice slice, uint32_t first, Buffer blocks, Use use, Stored stored);
  void Drop(Slice slice) { Discard(index_.TakeReplaced(slice, ~BlockSet())); }
  void DropAll();
  // Waits until the writes and removals queued so far are done. Returns false if the disk does not answer in time.
  Task<bool> Flush();

 private:
  using Time = std::chrono::steady_clock::time_point;
  struct Segment {
    uint32_t id = 0;
    uint64_t name = 0;
    uint64_t bytes = 0;                // on the disk
    uint32_t extents = 0;              // the number of its runs of blocks that are in the index or being written
    uint32_t records = 0, blocks = 0;  // the numbers of records and of blocks appended to the file so far
    // The wall-clock time of the segment's last use, and the possibly older value of that time in the file's header.
    int64_t used_ns = 0, saved_ns = 0;
    uint64_t used_traffic = 0;  // `traffic_` (total bytes read by programs) at the last use
    // Bytes read from the segment since `used_ns`. Once they reach 1/kUsedPart of its size, it counts as used again.
    uint64_t read = 0;
  };
  struct Reading;
  static constexpr Duration kWriteTimeout = 5s;
  static constexpr Duration kRest = 10s;  // how long a disk is left alone after it has failed

  void TryToOpen();
  void Load(size_t next);
  void AddLoaded(uint64_t name, Result<SegmentFile::Contents> contents);
  void Reopen();
  void Fault(std::string_view what, Duration lasts);
  void Works();

  Segment* Find(uint32_t id);
  Segment& AddSegment(uint64_t name, int64_t used_ns);
  Segment& SegmentFor(uint32_t count);
  void Resize(Segment& segment, int64_t bytes);
  void Renew(Segment& segment);
  void Evict(Segment& segment);
  void Remove(uint64_t name);
  void Discard(const std::vector<CachedExtent>& extents);
  void AddToIndex(const CachedExtent& extent);
  void EndRead(Reading& reading, Use use);
  void FailWrite(const CachedExtent& extent, const Error& error);

  EventLoop& loop_;
  const std::string path_;
  const uint64_t size_;
  std::string cluster_;
  std::shared_ptr<const CacheDirectory> directory_;  // null: not open
  Status opened_;                                    // the result of the last attempt to open the directory
  bool loaded_ = false;
  Time began_{};
  WaitList opening_;
  std::unique_ptr<EventLoop::Timer> retry_;

  std::list<Segment> segments_;  // the least recently used first
  std::unordered_map<uint32_t, std::list<Segment>::iterator> by_id_;
  BlockIndex index_;
  uint32_t last_id_ = 0, appending_ = 0;
  uint64_t last_name_ = 0;
  uint64_t used_ = 0, extents_ = 0, traffic_ = 0;
  uint64_t queued_ = 0;  // bytes that wait to be written

  size_t overdue_ = 0;  // reads that timed out but are still running
  Time no_reads_until_{}, no_writes_until_{};
  // When the disk fills up, the cache's size at that moment (`fitted_`) becomes its size limit until this time.
  Time full_until_{};
  uint64_t fitted_ = 0;
  std::string trouble_;
  Time trouble_until_{}, next_warning_{};
  bool warned_ = false;

  Counter& stored_bytes_;
  Counter& evicted_bytes_;
  Counter& mismatches_;
  Counter& faults_;
  Gauge& used_bytes_;
  Gauge& healthy_;
  DiskThreads readers_;
  DiskThreads writer_;  // one thread, so that its jobs keep their order
};

}  // namespace shoal::client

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

// Appends blocks to segment files, and evicts whole segments. When it is full, new blocks replace only segments that
// have long been unused: under plain LRU, a repeated scan of more than its size would never hit.
//
// Owner: DiskCache; lives on its loop. Nothing is durable. Only Open has errors: when the disk fails, hangs or is full,
// blocks are not found or not stored, and Trouble says why. No call waits for a silent disk longer than some seconds.
class BlockStore {
 public:
  static constexpr Duration kLongUnused = std::chrono::hours(24);

  // Who reads or writes. A plain value.
  struct Use {
    bool warms = false;  // it waits for the disk, and what it finds counts as used
    int64_t replace_before_ns = 0;
  };
  // A plain value.
  struct Found {
    Buffer bytes;  // of all blocks that were asked for
    BlockSet good;
  };
  using Stored = std::function<void(const std::vector<uint64_t>& checksums)>;

  BlockStore(EventLoop& loop, std::string path, uint64_t size, Metrics& metrics);

  // ---- block_store_open.cc ----
  // Errors: kBusy and kInvalidArgument of CacheDirectory. It goes on trying a disk that fails.
  Task<Status> Open(std::string cluster);
  // Goes on trying whatever the error: a predecessor may still have the lock.
  void OpenInBackground(std::string cluster);
  // Waits until the segments' indexes are read: only shortly after the start, unless `patient`.
  Task<void> Loaded(bool patient);
  Task<void> Close();
  std::string Trouble() const;

  // ---- block_store.cc ----
  uint64_t used() const { return used_; }
  uint64_t faults() const { return faults_.value(); }
  bool IsReadable() const { return directory_ && overdue_ == 0 && Now() >= no_reads_until_; }
  // Blocks of which it has some content.
  BlockSet Has(Slice slice) const;
  // Bytes that programs have read, here or elsewhere: the clock by which segments age.
  void CountRead(uint64_t bytes) { traffic_ += bytes; }
  // The blocks from `first` on that match these checksums.
  Task<Found> Read(Slice slice, uint32_t first, std::vector<uint64_t> checksums, Use use);
  // Frees what these blocks replace, and evicts what may go for them. False: they would not be stored.
  bool MakeRoom(Slice slice, uint32_t first, uint32_t count, Use use);
  // Stores whole blocks in the background, and then calls `stored`; or does neither.
  void Write(Slice slice, uint32_t first, Buffer blocks, Use use, Stored stored);
  void Drop(Slice slice) { Discard(index_.TakeReplaced(slice, ~BlockSet())); }
  void DropAll();
  // Waits for the writes and drops so far. False: the disk does not answer.
  Task<bool> Flush();

 private:
  using Time = std::chrono::steady_clock::time_point;
  struct Segment {
    uint32_t id = 0;
    uint64_t name = 0;
    uint64_t bytes = 0;                 // on the disk
    uint32_t extents = 0;               // in the index, or being written
    uint32_t records = 0, blocks = 0;   // appended
    int64_t used_ns = 0, saved_ns = 0;  // by WallClock: its last use, and that in its header
    uint64_t used_traffic = 0;          // `traffic_` then
    uint64_t read = 0;                  // bytes since
  };
  struct Reading;
  static constexpr Duration kWriteTimeout = 5s;
  static constexpr Duration kRest = 10s;  // of a disk that has failed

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
  Status opened_;                                    // the last attempt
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

  size_t overdue_ = 0;  // reads that were given up and have not ended
  Time no_reads_until_{}, no_writes_until_{};
  Time full_until_{};  // so long `used_` must stay below `fitted_`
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

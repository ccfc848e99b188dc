#include "client/disk_cache/block_store.h"

#include <algorithm>
#include <atomic>

#include "common/base/checksum.h"
#include "common/base/fault_point.h"

namespace shoal::client {
namespace {

constexpr Duration kDiskReadTimeout = 1s;
constexpr Duration kDiskStaysFull = 60s;
constexpr Duration kSaveUseAfter = 10min;
constexpr uint64_t kMaxQueuedBytes = 64 << 20;
// Bytes charged to the write queue for each write, on top of its data, since a small buffer may pin a larger one.
constexpr uint64_t kQueuedOverhead = 16 << 10;
// The most runs of cached blocks that the index may hold. Each takes 24 bytes of memory.
constexpr uint64_t kMaxExtents = 8 << 20;
constexpr uint64_t kLeastSegments = 64;
// A segment may be evicted once programs have read this many times the cache's size since its last use.
constexpr uint64_t kUnusedTurns = 8;
// A segment is marked as used only after 1/kUsedPart of its bytes were read, so that one hot block does not keep the
// whole segment cached for ever.
constexpr uint64_t kUsedPart = 8;

}  // namespace

// ---- reading ----

// The state of one read from the cache. Shared by the waiting coroutine and the disk thread, which may outlive it.
struct BlockStore::Reading {
  struct Source {
    SegmentFile file;
    CachedExtent extent;
    Status read;
  };
  uint32_t first = 0;
  std::vector<uint64_t> checksums;
  // The cached runs of blocks to read, oldest first, so that where runs overlap, the newest data ends up in the buffer.
  std::vector<Source> sources;
  Found found;
  BlockSet read;
  std::atomic<bool> given_up = false;

  uint8_t* Block(uint32_t block) { return found.bytes.mutable_data() + size_t{block - first} * kBlockSize; }

  void Run() {
    const auto end = static_cast<uint32_t>(first + checksums.size());
    for (Source& source : sources) {
      if (given_up) return;
      const CachedExtent& extent = source.extent;
      const uint32_t from = std::max<uint32_t>(first, extent.first);
      const uint32_t count = std::min<uint32_t>(end, extent.first + extent.count) - from;
      source.read = source.file.Read(extent.place + from - extent.first, {Block(from), size_t{count} * kBlockSize});
      read = source.read ? read | BlockRange(from, count) : read & ~BlockRange(from, count);
    }
    for (uint32_t block = first; block < end; ++block) {
      const uint64_t checksum = checksums[block - first];
      if (checksum == 0) std::memset(Block(block), 0, kBlockSize);
      found.good[block] = checksum == 0 || (read[block] && BlockChecksum(Block(block), kBlockSize) == checksum);
      if (MUTATED("cache:checksum")) found.good[block] = read[block];
    }
  }
};

BlockSet BlockStore::Has(Slice slice) const {
  BlockSet blocks;
  for (const CachedExtent& extent : index_.Find(slice)) blocks |= extent.blocks();
  return blocks;
}

Task<BlockStore::Found> BlockStore::Read(Slice slice, uint32_t first, std::vector<uint64_t> checksums, Use use) {
  if (!IsReadable()) co_return Found();
  const auto reading = std::make_shared<Reading>();
  const BlockSet wanted = BlockRange(first, static_cast<uint32_t>(checksums.size()));
  for (const CachedExtent& extent : index_.Find(slice)) {
    if ((extent.blocks() & wanted).any())
      reading->sources.push_back({{directory_, Find(extent.segment)->name}, extent, {}});
  }
  reading->first = first;
  reading->found.bytes = Buffer::Allocate(checksums.size() * kBlockSize);
  reading->checksums = std::move(checksums);
  OneShot<bool> ended(loop_);
  readers_.Run([reading] { return reading->Run(), true; },
               [this, reading, &ended](bool) { reading->given_up ? void(--overdue_) : ended.Set(true); });
  const auto alarm = loop_.RunAfter(use.warms ? kRest : kDiskReadTimeout, [&] {
    if (ended.is_set()) return;
    reading->given_up = true;
    ++overdue_;
    no_reads_until_ = Now() + kRest;
    Fault("is not used for now: its disk is slow, or does not answer", kRest);
    ended.Set(false);
  });
  const bool in_time = co_await ended;
  if (!in_time) co_return Found();
  EndRead(*reading, use);
  co_return std::move(reading->found);
}

void BlockStore::EndRead(Reading& reading, Use use) {
  mismatches_.Add((reading.read & ~reading.found.good).count());
  for (const Reading::Source& source : reading.sources) {
    Segment* segment = Find(source.extent.segment);
    // If the segment was evicted during the read, don't report its blocks to a `shoal cache` command as cached.
    if (!segment && use.warms) reading.found.good &= ~source.extent.blocks();
    if (!segment) continue;
    if (!source.read) {
      Fault("can't be read: " + source.read.error().message, kDiskReadTimeout);
      if (source.read.error().code != ErrorCode::kOverloaded) Evict(*segment);
      continue;
    }
    const size_t good = (source.extent.blocks() & reading.found.good).count();
    segment->read += good * kBlockSize;
    if (good > 0 && (use.warms || segment->read >= segment->bytes / kUsedPart)) Renew(*segment);
    Works();
  }
}

// ---- writing ----

bool BlockStore::MakeRoom(Slice slice, uint32_t first, uint32_t count, Use use) {
  if (!loaded_ || !IsReadable() || Now() < no_writes_until_) return false;
  if (writer_.Silence() >= kWriteTimeout) {
    no_writes_until_ = Now() + kWriteTimeout;
    Fault("stores nothing: its disk does not answer", kWriteTimeout);
    return false;
  }
  if (!use.warms && queued_ >= kMaxQueuedBytes) return false;
  Discard(index_.TakeReplaced(slice, BlockRange(first, count)));
  const uint64_t limit = Now() < full_until_ ? fitted_ : size_;
  // Reserve one extra block, in case the write starts a new segment file, which needs a header.
  const uint64_t bytes = uint64_t{count + 1} * kBlockSize + SegmentFile::kRecordBytes;
  while (used_ + bytes > limit || extents_ >= kMaxExtents) {
    if (segments_.empty()) return false;
    Segment& oldest = segments_.front();
    const bool aged = !use.warms && (traffic_ - oldest.used_traffic) / kUnusedTurns > size_;
    if (!aged && oldest.used_ns >= use.replace_before_ns) return false;
    Evict(oldest);
  }
  return true;
}

void BlockStore::Write(Slice slice, uint32_t first, Buffer blocks, Use use, Stored stored) {
  const auto count = static_cast<uint32_t>(blocks.size() / kBlockSize);
  if (!MakeRoom(slice, first, count, use)) return;
  Segment& segment = SegmentFor(count);
  const CachedExtent extent{slice.chunk,
                            segment.id,
                            static_cast<uint16_t>(segment.records++),
                            static_cast<uint16_t>(segment.blocks),
                            static_cast<uint16_t>(count),
                            static_cast<uint8_t>(slice.number),
                            static_cast<uint8_t>(first)};
  segment.blocks += count;
  ++segment.extents;
  ++extents_;
  Resize(segment, static_cast<int64_t>(extent.bytes() + SegmentFile::kRecordBytes));
  Renew(segment);
  queued_ += extent.bytes() + kQueuedOverhead;
  auto append = [file = SegmentFile{directory_, segment.name}, extent, blocks = std::move(blocks),
                 now = segment.used_ns]() -> Result<std::vector<uint64_t>> {
    TRY(extent.record == 0 ? file.Create(now) : Status());
    TRY(file.Append(extent, blocks.bytes()));
    std::vector<uint64_t> checksums;
    for (size_t at = 0; at < blocks.size(); at += kBlockSize)
      checksums.push_back(BlockChecksum(blocks.data() + at, kBlockSize));
    return checksums;
  };
  writer_.Run(std::move(append), [this, extent, stored = std::move(stored)](Result<std::vector<uint64_t>> checksums) {
    queued_ -= extent.bytes() + kQueuedOverhead;
    if (!Find(extent.segment)) return;
    if (!checksums) return FailWrite(extent, checksums.error());
    AddToIndex(extent);
    stored_bytes_.Add(extent.bytes());
    Works();
    stored(*checksums);
  });
}

void BlockStore::FailWrite(const CachedExtent& extent, const Error& error) {
  if (appending_ == extent.segment) appending_ = 0;
  if (extent.record == 0 || error.code == ErrorCode::kNotFound) Evict(*Find(extent.segment));
  else Discard({extent});
  if (error.code == ErrorCode::kNoSpace) {
    fitted_ = used_;
    full_until_ = Now() + kDiskStaysFull;
    return Fault("can't grow: its disk is full", kDiskStaysFull);
  }
  if (error.code != ErrorCode::kNotFound) no_writes_until_ = Now() + kRest;
  Fault("can't be written: " + error.message, std::max<Duration>(no_writes_until_ - Now(), 0s));
  if (error.code == ErrorCode::kNotFound && extent.record == 0) Reopen();
}

void BlockStore::DropAll() {
  while (!segments_.empty()) Evict(segments_.front());
}

Task<bool> BlockStore::Flush() { return writer_.Drain(kWriteTimeout, 12 * kWriteTimeout); }

void BlockStore::AddToIndex(const CachedExtent& extent) {
  Discard(index_.TakeReplaced(extent.slice(), extent.blocks()));
  index_.Add(extent);
}

// ---- segments ----

BlockStore::Segment* BlockStore::Find(uint32_t id) {
  const auto found = by_id_.find(id);
  return found == by_id_.end() ? nullptr : &*found->second;
}

BlockStore::Segment& BlockStore::AddSegment(uint64_t name, int64_t used_ns) {
  last_name_ = std::max(last_name_, name);
  const Segment segment{
      .id = ++last_id_, .name = name, .used_ns = used_ns, .saved_ns = used_ns, .used_traffic = traffic_};
  return *(by_id_[segment.id] = segments_.insert(segments_.end(), segment));
}

BlockStore::Segment& BlockStore::SegmentFor(uint32_t count) {
  const auto most = std::clamp<uint64_t>(size_ / kLeastSegments / kBlockSize, kSliceBlocks, SegmentFile::kMaxBlocks);
  if (Segment* open = Find(appending_); open && open->blocks + count <= most) return *open;
  // Name the file after the current time, so that a stuck write of an earlier process can't hit a new file of the same
  // name.
  const int64_t now = WallClock();
  Segment& segment = AddSegment(std::max(last_name_ + 1, static_cast<uint64_t>(now)), now);
  appending_ = segment.id;
  Resize(segment, kBlockSize);
  return segment;
}

void BlockStore::Resize(Segment& segment, int64_t bytes) {
  segment.bytes += static_cast<uint64_t>(bytes);
  used_ += static_cast<uint64_t>(bytes);
  used_bytes_.Set(static_cast<int64_t>(used_));
}

void BlockStore::Renew(Segment& segment) {
  segment.used_ns = WallClock();
  segment.used_traffic = traffic_;
  segment.read = 0;
  segments_.splice(segments_.end(), segments_, by_id_[segment.id]);
  if (Duration(segment.used_ns - segment.saved_ns) < kSaveUseAfter || writer_.Silence() >= kWriteTimeout) return;
  segment.saved_ns = segment.used_ns;
  writer_.Run([file = SegmentFile{directory_, segment.name}, now = segment.used_ns] { return file.SaveUse(now); },
              [](const Status&) {});
}

void BlockStore::Evict(Segment& segment) {
  Remove(segment.name);
  evicted_bytes_.Add(segment.bytes);
  extents_ -= segment.extents;
  Resize(segment, -static_cast<int64_t>(segment.bytes));
  segments_.erase(by_id_.extract(segment.id).mapped());
}

void BlockStore::Remove(uint64_t name) {
  writer_.Run([directory = directory_, name] { return directory->RemoveSegment(name); },
              [this](const Status& removed) {
                if (removed) return;
                no_writes_until_ = Now() + kRest;
                Fault("can't be written: " + removed.error().message, kRest);
              });
}

void BlockStore::Discard(const std::vector<CachedExtent>& extents) {
  for (const CachedExtent& extent : extents) {
    Segment& segment = *Find(extent.segment);
    if (segment.extents == 1) {
      Evict(segment);
      continue;
    }
    --segment.extents;
    --extents_;
    Resize(segment, -static_cast<int64_t>(extent.bytes()));
    writer_.Run([file = SegmentFile{directory_, segment.name}, extent] { return file.Discard(extent); },
                [this, extent](const Status& freed) {
                  Segment* still = Find(extent.segment);
                  if (still && !freed) Resize(*still, static_cast<int64_t>(extent.bytes()));
                  if (!freed && (freed.error().code == ErrorCode::kIo || freed.error().code == ErrorCode::kReadOnly))
                    Fault("can't be written: " + freed.error().message, kRest);
                });
  }
}

}  // namespace shoal::client

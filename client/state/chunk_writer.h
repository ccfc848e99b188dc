// ChunkWriter: one chunk's data on its way to the chunkservers. The Writer moves it.
#pragma once

#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "client/state/chunk_locations.h"
#include "client/state/gather.h"
#include "client/state/unstable_writes.h"
#include "client/state/write_log.h"
#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/proto/chunk.pb.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Blocks that a chunkserver takes from another. A plain value.
struct CopySource {
  LocationPtr location;
  uint32_t offset = 0;  // in that chunk
  size_t refusals = 0;  // replicas that did not give the bytes
};

// One WRITE_CHUNK on its way. Owner: its chunk's queue; the calls under way share it.
struct WriteOp {
  uint64_t seq = 0;       // order of making, over all chunks of the client
  uint64_t write_id = 0;  // the same in every retry
  pb::WriteKind kind = pb::WRITE_DATA;
  std::vector<std::pair<uint32_t, uint32_t>> segments;  // offset, length
  Payload payload;
  std::vector<uint64_t> checksums;
  std::optional<CopySource> source;  // instead of a payload
  size_t bytes = 0;                  // of memory credit
  uint32_t begin = 0;                // of all segments
  uint32_t end = 0;
  bool sync = false;
  bool sent = false;             // an answer is awaited
  bool tried = false;            // it was sent, now or before
  bool done = false;             // applied by the whole chain
  bool refused = false;          // ... or rather not: its source has other bytes now
  bool awaited = false;          // whoever wrote it has no answer yet, and nobody else need hear of its failure
  bool of_record = false;        // a part of an append (Writer::Append); awaited, too
  std::optional<Error> failure;  // of an awaited one that was given up
  ChunkVersion failed_at;        // a try at that version had no success: part of the chain may have it
  ChunkVersion corrupt_at;       // ... because something was damaged there that it needs; and at how many versions
  int corrupt_versions = 0;
  Duration waited{};      // how long, in vain, at the last try
  int timeouts = 0;       // tries without an answer: the next one may take longer
  SteadyTime deadline{};  // from the first attempt
  TxnId seen;             // the highest transaction known when it was sent
  WriteLog log;           // ends when this and all before it are done

  bool LacksChecksums() const { return checksums.empty() && !payload.empty(); }  // a worker is computing them
};
using WriteOpPtr = std::shared_ptr<WriteOp>;

// What went wrong while a chunk's data was sent, since something went right. After a failure nothing more is sent until
// every request under way is answered and the chain is recovered. Owner: a ChunkWriter. No errors.
class SendFailures {
 public:
  static constexpr Duration kLongestPause = 500ms;

  bool IsPending() const { return pending_; }
  const Error& error() const { return error_; }
  // Of several failures one without an answer counts: nobody knows what became of that request.
  void Add(const Error& error);
  // Nothing could be sent.
  void AddUnsent(Error error);
  void Recovered() { pending_ = false; }
  void Succeeded();
  // How long to wait before the next round: longer each time.
  Duration NextPause();
  bool PausesAreLong() const { return pause_ >= kLongestPause; }
  // Rounds in a row that a full server ended, with this one.
  int AddFull() { return ++full_; }
  void ForgetFull() { full_ = 0; }

 private:
  bool pending_ = false;
  Error error_;
  Duration pause_{0};
  int full_ = 0;
};

// Which of a chunk's applied writes are on the disks of all its replicas. A replica numbers what it applies at one
// version of the chunk, and a sync covers all lower numbers, whichever was sent first. Owner: a ChunkWriter. No errors.
class SyncProgress {
 public:
  // The whole chain has applied it at this version, as this number. `total`: see UnstableWrites. False: the version is
  // another than before, and there were unstable writes.
  bool Apply(const WriteOp& op, ChunkVersion version, uint64_t number, size_t& total, UnstableWrites::Place place = {});
  uint64_t applied() const { return applied_; }
  // So many of the first are on the disks, as replicas of this version; none: there is no such chunk any more.
  void Sync(uint64_t applied, ChunkVersion version);
  bool AllSynced() const { return synced_ == applied_; }
  // All are on the disks, and certainly not lost before they came there.
  bool IsDurable() const { return AllSynced() && !unstable_; }

  // Null: none.
  UnstableWrites* unstable() const { return unstable_.get(); }
  void ForgetUnstable() { unstable_.reset(); }
  // Bytes that were cut off or dropped.
  void ForgetUnstable(uint32_t begin, uint32_t end);
  // From the last time that the file was open, and back for the next.
  void Resume(std::unique_ptr<UnstableWrites> unstable);
  std::unique_ptr<UnstableWrites> TakeUnstable() { return std::move(unstable_); }

 private:
  void ForgetIfSynced(ChunkVersion version);

  uint64_t applied_ = 0;
  uint64_t synced_ = 0;
  // Of the version written last: the highest number that was applied without a sync, and with one.
  ChunkVersion version_;
  uint64_t plain_number_ = 0;
  uint64_t sync_number_ = 0;
  std::unique_ptr<UnstableWrites> unstable_;
};

// Owner: its file's ChunkWriters; the Writer's coroutines share it. Lives on the engine's loop.
struct ChunkWriter {
  explicit ChunkWriter(uint64_t i) : index(i) {}
  const uint64_t index;
  Gather gather;
  WriteLog log;                  // since `gather` was last empty
  SteadyTime oldest{};           // when the oldest gathered byte came
  std::deque<WriteOpPtr> queue;  // in order; done ones are taken off the front
  size_t in_flight = 0;
  size_t lane = 0;       // of those: it changes only when there are none, so that requests keep their order
  bool running = false;  // the coroutine that sends is alive
  SendFailures failures;
  SyncProgress disks;
  // Writes of a predecessor may still arrive at this version, or be on some replicas only (Locator::Fence).
  std::optional<std::pair<ChunkId, ChunkVersion>> unfenced;

  bool IsIdle() const { return gather.empty() && queue.empty(); }
  // False: those in flight must be answered first. Small requests just follow them.
  bool TakeLane(size_t best) {
    if (in_flight == 0) lane = best;
    return best == lane || best == 0;
  }
  bool HasOlderThan(uint64_t seq) const { return !queue.empty() && queue.front()->seq < seq; }
  // Something was sent, and nobody knows yet what becomes of it.
  bool IsUnsettled() const {
    return in_flight > 0 || unfenced ||
           std::ranges::any_of(queue, [](const WriteOpPtr& op) { return op->tried && !op->done; });
  }
  bool HasAwaited() const {
    return std::ranges::any_of(queue, [](const WriteOpPtr& op) { return op->awaited && !op->done; });
  }
  // Whether any byte of [begin, end) is on its way.
  bool Overlaps(uint32_t begin, uint32_t end) const;
  size_t bytes() const;          // on their way
  uint32_t blocks() const;       // that get some of them; one may be counted twice
  uint64_t written_end() const;  // in the file: behind the last of them
};
using ChunkWriterPtr = std::shared_ptr<ChunkWriter>;

// Of one file: the chunks that have data on its way, or on the servers and perhaps not on their disks. Owner: the
// file's InodeState; lives on the engine's loop. No errors.
class ChunkWriters {
 public:
  using Map = std::map<uint64_t, ChunkWriterPtr>;

  ChunkWriterPtr Find(uint64_t index) const;  // null: none
  ChunkWriterPtr Get(uint64_t index);         // finds or makes it
  // It has data again; it may have been dropped meanwhile.
  void Keep(const ChunkWriterPtr& writer) { writers_.try_emplace(writer->index, writer); }
  Map::const_iterator begin() const { return writers_.begin(); }
  Map::const_iterator end() const { return writers_.end(); }
  // For those who change them while they go through.
  std::vector<ChunkWriterPtr> All() const;

  bool AllIdle() const;
  bool AllSynced() const;
  bool HasUnstable() const {
    return std::ranges::any_of(writers_, [](const auto& entry) { return entry.second->disks.unstable() != nullptr; });
  }
  size_t bytes() const;          // on their way
  uint64_t written_end() const;  // behind the last of them; 0: none
  // [begin, end) of the file was cut off or dropped.
  void ForgetUnstable(uint64_t begin, uint64_t end);
  // Drops those that have nothing more to do. True: nothing is on its way.
  bool DropFinished();

 private:
  Map writers_;
};

}  // namespace shoal::client

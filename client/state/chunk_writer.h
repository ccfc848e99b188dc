// ChunkWriter: the buffered and in-flight writes to one chunk. The class Writer sends them to the chunkservers.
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

// The source of a server-side copy, in which a chunkserver fetches the bytes from another chunk's replica.
struct CopySource {
  LocationPtr location;
  uint32_t offset = 0;  // byte offset in the source chunk
  size_t refusals = 0;  // how many source replicas have failed to supply the bytes
};

// One WRITE_CHUNK request, from its creation until it completes. Shared by its chunk's queue and the calls in flight.
struct WriteOp {
  uint64_t seq = 0;       // order of creation, across all chunks of this client
  uint64_t write_id = 0;  // the same in every retry
  pb::WriteKind kind = pb::WRITE_DATA;
  std::vector<std::pair<uint32_t, uint32_t>> segments;  // the ranges to write: offset in the chunk, length
  Payload payload;
  std::vector<uint64_t> checksums;
  std::optional<CopySource> source;  // set for a server-side copy, which has no payload
  size_t bytes = 0;                  // bytes charged to the client's write buffer limit
  uint32_t begin = 0;                // [begin, end) is a range of the chunk that contains all `segments`
  uint32_t end = 0;
  bool sync = false;
  bool sent = false;             // the request is in flight
  bool tried = false;            // sent at least once
  bool done = false;             // applied by all replicas, unless `refused` or given up as corrupt
  bool refused = false;          // a server-side copy that was given up, as no source replica could supply the bytes
  bool awaited = false;          // a caller waits for this write and gets its error, which is not recorded on the file
  bool of_record = false;        // part of an atomic append (Writer::Append); implies `awaited`
  std::optional<Error> failure;  // why an `awaited` write was abandoned
  // The chunk's version at the last failed attempt. Some replicas may have applied that attempt.
  ChunkVersion failed_at;
  // `corrupt_at` is the last chunk version at which this write failed with kCorrupt. `corrupt_versions` counts such
  // versions, so that the client gives up if recoveries don't repair the chunk.
  ChunkVersion corrupt_at;
  int corrupt_versions = 0;
  Duration waited{};      // the timeout of the last attempt if that expired; otherwise 0
  int timeouts = 0;       // attempts that timed out; each lengthens the next timeout
  SteadyTime queued{};    // when the write joined its chunk's queue
  SteadyTime deadline{};  // when the write becomes overdue; set at the first attempt
  // The latest metaserver transaction that the client knew of when it sent this write. It dates the write, to tell
  // whether a power cut came after it.
  TxnId seen;
  WriteLog log;  // this write's records in the crash journal, freed when it and all earlier writes are done

  // Returns true while a worker thread is still computing the payload's checksums.
  bool LacksChecksums() const { return checksums.empty() && !payload.empty(); }
};
using WriteOpPtr = std::shared_ptr<WriteOp>;

// Returns whether the error says that servers are away or busy, rather than that they refuse a write.
inline bool IsOutage(const Error& error) { return IsRetryable(error.code) || IsSentAgain(error.code); }

// Tracks the failures of writes to one chunk since the last success, and the retry backoff. After a failure nothing
// more is sent until all requests in flight are answered and Writer::Recover has dealt with the error. Owner: a
// ChunkWriter.
class SendFailures {
 public:
  static constexpr Duration kLongestPause = 500ms;

  bool IsPending() const { return pending_; }
  const Error& error() const { return error_; }
  // Records a failed write. The first error is kept, except that a timeout or lost connection replaces it, since the
  // outcome of that request is unknown.
  void Add(const Error& error);
  // Records an error that prevented any request from being sent.
  void AddUnsent(Error error);
  void Recovered() { pending_ = false; }
  void Succeeded();
  // Returns how long to wait before the next retry. The pause doubles each time, up to kLongestPause.
  Duration NextPause();
  bool PausesAreLong() const { return pause_ >= kLongestPause; }
  // Counts a retry round that failed because a server was full, and returns how many have done so in a row.
  int AddFull() { return ++full_; }
  void ForgetFull() { full_ = 0; }

 private:
  bool pending_ = false;
  Error error_;
  Duration pause_{0};
  int full_ = 0;
};

// Tracks which of a chunk's acknowledged writes are durable on all its replicas. A replica numbers the writes that it
// applies at one version of the chunk, and a sync covers all lower numbers, regardless of the order of sending. Owner:
// a ChunkWriter.
class SyncProgress {
 public:
  // Records that all replicas applied `op` at `version`, as write number `number`. `total` and `place` are passed to
  // UnstableWrites, which keeps the checksums of unsynced writes. Returns false if the version has changed while there
  // were unsynced writes, which may then have been lost.
  bool Apply(const WriteOp& op, ChunkVersion version, uint64_t number, size_t& total, UnstableWrites::Place place = {});
  uint64_t applied() const { return applied_; }
  // Records that the first `applied` writes are durable on the replicas of `version`. A null `version` means that the
  // chunk no longer exists.
  void Sync(uint64_t applied, ChunkVersion version);
  bool AllSynced() const { return synced_ == applied_; }
  // Returns whether all writes are synced, and none remains to be checked for loss in an earlier power cut.
  bool IsDurable() const { return AllSynced() && !unstable_; }

  // Returns the checksums of the writes that are not known to be durable, or null if there are none.
  UnstableWrites* unstable() const { return unstable_.get(); }
  void ForgetUnstable() { unstable_.reset(); }
  // Forgets the checksums of unsynced writes in [begin, end) of the chunk, after that range was truncated or discarded.
  void ForgetUnstable(uint32_t begin, uint32_t end);
  // TakeUnstable removes and returns the checksums of unsynced writes when the file is closed. Resume puts them back
  // when it is reopened.
  void Resume(std::unique_ptr<UnstableWrites> unstable);
  std::unique_ptr<UnstableWrites> TakeUnstable() { return std::move(unstable_); }

 private:
  void ForgetIfSynced(ChunkVersion version);

  uint64_t applied_ = 0;
  uint64_t synced_ = 0;
  // `version_` is the chunk version of the last write. Replicas number the writes at each version: `plain_number_` is
  // the highest number of a write without the sync flag, and `sync_number_` the highest of a write with it.
  ChunkVersion version_;
  uint64_t plain_number_ = 0;
  uint64_t sync_number_ = 0;
  std::unique_ptr<UnstableWrites> unstable_;
};

// The write state of one chunk: buffered bytes, queued requests and sync progress. Shared by the file's ChunkWriters
// and the Writer's coroutines. Used on the engine's event loop.
struct ChunkWriter {
  explicit ChunkWriter(uint64_t i) : index(i) {}
  const uint64_t index;
  Gather gather;
  WriteLog log;                  // the crash journal's records of the writes buffered in `gather`
  SteadyTime oldest{};           // when the oldest byte in `gather` was buffered
  std::deque<WriteOpPtr> queue;  // oldest first; finished requests are removed from the front
  size_t in_flight = 0;
  // Selects which of the connections to the chunkserver this chunk's requests use. It changes only while no request is
  // in flight, so that they stay in order.
  size_t lane = 0;
  bool running = false;  // whether the coroutine that sends the queue is running
  SendFailures failures;
  std::optional<Error> overdue;  // why the oldest write is still failing after options.timeout
  SyncProgress disks;
  // Set after this process has taken over the mount, if the previous process's writes to this chunk and version may
  // still arrive, or may have reached only some replicas. Locator::Fence makes the replicas reject late ones.
  std::optional<std::pair<ChunkId, ChunkVersion>> unfenced;

  bool IsIdle() const { return gather.empty() && queue.empty(); }
  // Chooses the connection (`lane`) for the next request: `best`, if no request is in flight. Returns false if the
  // caller must first wait for the requests in flight on another connection. `best` is 0 if the current connection will
  // do, as for a small request.
  bool TakeLane(size_t best) {
    if (in_flight == 0) lane = best;
    return best == lane || best == 0;
  }
  bool HasOlderThan(uint64_t seq) const { return !queue.empty() && queue.front()->seq < seq; }
  // Returns whether a write has been sent whose outcome is still unknown.
  bool IsUnsettled() const {
    return in_flight > 0 || unfenced ||
           std::ranges::any_of(queue, [](const WriteOpPtr& op) { return op->tried && !op->done; });
  }
  bool HasAwaited() const {
    return std::ranges::any_of(queue, [](const WriteOpPtr& op) { return op->awaited && !op->done; });
  }
  // Returns whether a buffered or queued write may overlap [begin, end) of the chunk.
  bool Overlaps(uint32_t begin, uint32_t end) const;
  size_t bytes() const;          // number of bytes in buffered and queued writes
  uint32_t blocks() const;       // blocks that pending writes touch; a block may be counted twice
  uint64_t written_end() const;  // file offset just past the last pending byte; 0 if there is none
};
using ChunkWriterPtr = std::shared_ptr<ChunkWriter>;

// The ChunkWriters of one file, by chunk index. A chunk has one while it has pending writes, or writes that may not be
// on the chunkservers' disks yet. Owner: the file's InodeState; used on the engine's event loop.
class ChunkWriters {
 public:
  using Map = std::map<uint64_t, ChunkWriterPtr>;

  ChunkWriterPtr Find(uint64_t index) const;  // returns null if the chunk has no writer
  ChunkWriterPtr Get(uint64_t index);         // creates the writer if necessary
  // Puts a writer that has new data back into the map, in case DropFinished removed it while it was idle.
  void Keep(const ChunkWriterPtr& writer) { writers_.try_emplace(writer->index, writer); }
  Map::const_iterator begin() const { return writers_.begin(); }
  Map::const_iterator end() const { return writers_.end(); }
  // Returns a copy of the list of writers, for callers that add or remove writers while they iterate.
  std::vector<ChunkWriterPtr> All() const;

  bool AllIdle() const;
  bool AllSynced() const;
  bool HasUnstable() const {
    return std::ranges::any_of(writers_, [](const auto& entry) { return entry.second->disks.unstable() != nullptr; });
  }
  size_t bytes() const;          // number of bytes in buffered and queued writes, over all chunks
  uint64_t written_end() const;  // file offset just past the last pending byte; 0 if there is none
  // Returns the first offset from `size` on that a pending write may cover, or UINT64_MAX if there is none.
  uint64_t FirstPendingFrom(uint64_t size) const;
  // Forgets the checksums of unsynced writes in [begin, end) of the file, after that range was truncated or discarded.
  void ForgetUnstable(uint64_t begin, uint64_t end);
  // Removes the writers that are idle and whose data is durable. Returns true if all writers were idle.
  bool DropFinished();

 private:
  Map writers_;
};

}  // namespace shoal::client

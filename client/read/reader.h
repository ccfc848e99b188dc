// Reader: reads file data from the chunkservers, from replicas or from erasure-coded parts.
#pragma once

#include <map>
#include <unordered_map>

#include "client/read/hedge_budget.h"
#include "client/read/slow_reads.h"
#include "client/read/table_cache.h"
#include "client/state/core.h"
#include "client/state/locator.h"
#include "client/write/writer.h"

namespace shoal::client {

// The interface of a cache that the Reader consults before the chunkservers. Used on the engine's event loop.
class ReadCache {
 public:
  virtual ~ReadCache() = default;
  // Returns whether the cache has the checksums for the data at `offset`. If so, a read there may not need the chunk's
  // location.
  virtual bool HasChecksums(const InodeState& state, uint64_t offset) const = 0;
  // Reads [begin, end) of chunk `index` like Reader::ReadPiece, but through the cache. The range must lie within the
  // file, and must not cross a multiple of kMaxIo.
  virtual Task<Result<Payload>> Read(StatePtr state, uint64_t index, uint32_t begin, uint32_t end) = 0;
};

// Reads byte ranges of files. A range is split into pieces of at most 1 MiB within one chunk, which are fetched in
// parallel. Each piece is requested from one replica, preferably a local one unless this client already keeps its
// server busy. The next replica is asked when one fails, or has sent nothing for options.hedge_after. An attempt is
// abandoned after options.read_try without progress, where the bytes of earlier replies on the same connection count as
// progress.
//
// Every block is verified against the checksum that came with it. If no replica has a whole piece intact, the piece is
// halved, down to single blocks. Zeros are returned for a hole only if the metadata or the checksum table shows one.
//
// A piece of an erasure-coded chunk is read from the part that holds it, or else decoded from other parts by a
// StripeReader.
//
// Owned by EngineImpl, and used on its event loop. Errors include kTimeout or kUnavailable if no replica returned the
// bytes within options.timeout, kCorrupt if all replicas answered and none had good data, and kNotSupported for an
// erasure code from a later release.
class Reader {
 public:
  Reader(Core& core, Locator& locator, Writer& writer) : core_(core), locator_(locator), writer_(writer) {}

  // Makes Read go through `cache`, which must outlive all reads.
  void UseCache(ReadCache* cache) { cache_ = cache; }

  // Reads `length` bytes at `offset`. Returns fewer only at the end of the file.
  Task<Result<Payload>> Read(StatePtr state, uint64_t offset, size_t length);
  // Reads [begin, end) of chunk `index`, bypassing the cache. Returns the full length even beyond the end of the file.
  // The range, rounded out to whole blocks, must not exceed kMaxIo.
  Task<Result<Payload>> ReadPiece(StatePtr state, uint64_t index, uint32_t begin, uint32_t end);
  // Returns the checksums of all blocks of a chunk, where 0 marks a hole. Waits while the chunk needs a recovery. With
  // `await_servers`, also waits for servers that are down, as a read does.
  Task<Result<std::vector<uint64_t>>> ReadTable(StatePtr state, uint64_t index, LocationPtr location,
                                                bool await_servers = false);
  // Returns the checksums of `count` blocks starting at `first`. Erasure-coded chunks yield the whole
  // table instead. Unlike ReadTable, does not wait for a recovery or for servers that are down.
  // Fails only if the server of each replica is down or has no lease, so that a read would fail too. If the checksums
  // are missing for any other reason, returns none.
  Task<Result<std::vector<uint64_t>>> TryTable(StatePtr state, uint64_t index, uint32_t first, uint32_t count);

 private:
  struct Race;
  struct Turn;
  struct Pieces;
  class Parts;
  // The reads that this client has sent to a chunkserver and that are not answered yet.
  struct Awaited {
    uint64_t bytes = 0;
    uint64_t load = 0;  // like `bytes`, but each small read counts as 2 MiB, because it costs a seek
  };
  Task<Result<Payload>> ReadAnywhere(StatePtr state, uint64_t index, uint32_t begin, uint32_t end);
  Task<void> ReadOneOf(StatePtr state, uint64_t index, uint32_t begin, uint32_t end, Pieces* pieces, size_t which);
  // Reads from the chunk's replicas. `cached` says that `location` may be outdated. If a replica's error then suggests
  // so, the call fails instead of waiting for a slow replica, so that the caller can refetch the location.
  Task<Result<Payload>> ReadReplicated(StatePtr state, uint64_t index, LocationPtr location, uint32_t begin,
                                       uint32_t end, bool cached);
  Task<Result<Buffer>> RunRace(StatePtr state, uint64_t index, LocationPtr location, uint32_t begin, uint32_t length,
                               bool cached = false);
  Task<Result<Buffer>> ReadHalves(StatePtr state, uint64_t index, LocationPtr location, uint32_t begin,
                                  uint32_t length);
  void StartTurn(const std::shared_ptr<Race>& race, size_t which);
  std::unique_ptr<EventLoop::Timer> WakeAfter(const std::shared_ptr<Race>& race, Duration delay);
  Task<void> TryOne(std::shared_ptr<Race> race, std::shared_ptr<Turn> turn);
  Task<Result<Reply>> Ask(std::shared_ptr<Race> race, std::shared_ptr<Turn> turn, std::shared_ptr<Connection> from);
  Duration GiveUpIdle(Race& race);
  bool ShallOvertake(Race& race, SteadyTime began);
  void EndTrial(const Race& race);
  // In AskForTable and Verify, `place` must point into `location`, which keeps it alive.
  Task<Result<std::vector<uint64_t>>> AskForTable(uint32_t user, LocationPtr location, const ReplicaPlace* place,
                                                  uint32_t first = 0, uint32_t count = 0);
  Task<void> Verify(std::shared_ptr<Connection> connection, LocationPtr location, const ReplicaPlace* place,
                    uint32_t offset, uint32_t length);
  bool MayReport(ChunkId chunk);
  Task<void> ReportBad(StatePtr state, uint64_t index, LocationPtr location, ServerId server, ErrorCode reason);
  void NoteBad(ChunkId chunk, const ReplicaPlace& place);
  bool IsSecondChoice(ChunkId chunk, const ReplicaPlace& place) const;
  std::vector<size_t> Order(const Location& location, uint32_t begin, bool is_small) const;
  void PreferLocal(const Location& location, std::vector<size_t>* order) const;
  Awaited AwaitedFrom(const std::string& address) const;
  static Error WhyLost(const Race& race);
  Task<Result<Buffer>> Check(Race* race, size_t which, Reply reply, std::shared_ptr<Connection> connection);

  // ---- reading erasure-coded chunks; defined in reader_coded.cc ----
  Task<Result<Payload>> ReadCoded(StatePtr state, uint64_t index, LocationPtr location, uint32_t begin, uint32_t end);
  Task<Result<Buffer>> ReadPart(StatePtr state, uint64_t index, LocationPtr location, PartRange range);
  bool ShallDecode(const Race& race, const ReplicaPlace& place, Duration idle);
  Task<void> Decode(std::shared_ptr<Race> race, PartRange range);
  Task<Result<std::vector<uint64_t>>> ReadCodedTable(StatePtr state, uint64_t index, LocationPtr location);
  StripeReader StripeReaderFor(StatePtr state, uint64_t index, const LocationPtr& location, uint32_t tried);

  Core& core_;
  Locator& locator_;
  Writer& writer_;
  ReadCache* cache_ = nullptr;  // null if there is no cache
  std::unordered_map<const Connection*, Awaited> awaited_;
  // Replicas that were missing or returned bad data, and the time until which reads try them last.
  std::map<std::pair<ChunkId, InstanceId>, SteadyTime> bad_until_;
  std::unordered_map<ChunkId, SteadyTime> reported_;  // when a bad replica of each chunk was last reported
  TableCache tables_{core_.loop};
  HedgeBudget hedges_;
  SlowReads slow_reads_;
};

}  // namespace shoal::client

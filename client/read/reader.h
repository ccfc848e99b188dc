// Reader: bytes of files from the replicas or parts of their chunks.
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

// What a Reader asks before the chunkservers. Lives on the engine's loop.
class ReadCache {
 public:
  virtual ~ReadCache() = default;
  // Then a read at this offset may need no location.
  virtual bool HasChecksums(const InodeState& state, uint64_t offset) const = 0;
  // As Reader::ReadPiece, within the file, and not across a multiple of kMaxIo.
  virtual Task<Result<Payload>> Read(StatePtr state, uint64_t index, uint32_t begin, uint32_t end) = 0;
};

// Reads ranges: in parallel over chunks and MiBs, each piece from one replica, from another too when nothing has come
// for options.hedge_after, from the next at once when one fails. A replica is given up when nothing has come for
// options.read_try; while bytes come on its connection, and not more than were asked for before, it is not. Every block
// is checked against the checksum that came with it; where no replica has all of a piece right, its halves are read,
// down to single blocks. A hole is only what the metadata or the checksum table says is one.
//
// A replica on this machine is asked first, unless this client already keeps its server busy.
//
// A piece of a coded chunk comes from its part likewise. A StripeReader takes the place of the other replicas.
//
// Owner: EngineImpl; lives on its loop. Errors: kTimeout when no replica gave the bytes for options.timeout, kCorrupt
// when all have answered and none had right bytes, kNotSupported for a code of a later version.
class Reader {
 public:
  Reader(Core& core, Locator& locator, Writer& writer) : core_(core), locator_(locator), writer_(writer) {}

  // It outlives the reads.
  void UseCache(ReadCache* cache) { cache_ = cache; }

  // Fewer bytes than asked for only at the end of the file.
  Task<Result<Payload>> Read(StatePtr state, uint64_t offset, size_t length);
  // [begin, end) of a chunk, whatever the size of the file says; at most kMaxIo with its whole blocks. Never from the
  // cache.
  Task<Result<Payload>> ReadPiece(StatePtr state, uint64_t index, uint32_t begin, uint32_t end);
  // The checksums of all blocks of a chunk (0: a hole), from any replica or from the parts. It waits for a recovery,
  // and with `await_servers` also for servers that are down, as a read does.
  Task<Result<std::vector<uint64_t>>> ReadTable(StatePtr state, uint64_t index, LocationPtr location,
                                                bool await_servers = false);
  // The checksums of these blocks, or of all: older servers and coded chunks have only whole tables. It waits for no
  // recovery and no absent server.
  Task<Result<std::vector<uint64_t>>> TryTable(StatePtr state, uint64_t index, uint32_t first, uint32_t count);

 private:
  struct Race;
  struct Turn;
  struct Pieces;
  class Parts;
  // What this client has asked for and not yet received.
  struct Awaited {
    uint64_t bytes = 0;
    uint64_t load = 0;  // like `bytes`, but a small read counts for more
  };
  Task<Result<Payload>> ReadAnywhere(StatePtr state, uint64_t index, uint32_t begin, uint32_t end);
  Task<void> ReadOneOf(StatePtr state, uint64_t index, uint32_t begin, uint32_t end, Pieces* pieces, size_t which);
  // `cached`: the location may be outdated. If a replica says so, one that is late is not awaited.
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
  // For both, `place` is in `location`.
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

  // reader_coded.cc
  Task<Result<Payload>> ReadCoded(StatePtr state, uint64_t index, LocationPtr location, uint32_t begin, uint32_t end);
  Task<Result<Buffer>> ReadPart(StatePtr state, uint64_t index, LocationPtr location, PartRange range);
  bool ShallDecode(const Race& race, const ReplicaPlace& place, Duration idle);
  Task<void> Decode(std::shared_ptr<Race> race, PartRange range);
  Task<Result<std::vector<uint64_t>>> ReadCodedTable(StatePtr state, uint64_t index, LocationPtr location);
  StripeReader StripeReaderFor(StatePtr state, uint64_t index, const LocationPtr& location, uint32_t tried);

  Core& core_;
  Locator& locator_;
  Writer& writer_;
  ReadCache* cache_ = nullptr;  // null: none
  std::unordered_map<const Connection*, Awaited> awaited_;
  // Replicas that gave wrong bytes or none, until when they are nobody's first choice.
  std::map<std::pair<ChunkId, InstanceId>, SteadyTime> bad_until_;
  std::unordered_map<ChunkId, SteadyTime> reported_;  // when a chunk was last reported for a read
  TableCache tables_{core_.loop};
  HedgeBudget hedges_;
  SlowReads slow_reads_;
};

}  // namespace shoal::client

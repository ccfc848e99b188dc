// Writer: the way of written bytes to the chunkservers, and of their size to the metaserver.
#pragma once

#include "client/state/core.h"
#include "client/state/locator.h"

namespace shoal::client {

// Gathers what is written, cuts it into requests of up to 1 MiB, sends several of a chunk at once to the head of
// its chain, in order, and sends those without an answer again, in order, when a chain has failed and the metaserver
// has raised the chunk's version. What the chains have acknowledged is then committed to the metaserver.
//
// Owner: EngineImpl; lives on its loop. Errors of the background work go to the inode (InodeState::errors); the
// functions here that return a status fail with kCancelled when the engine stops.
class Writer {
 public:
  static constexpr int kNoSpaceRounds =
      14;  // with growing pauses: about four seconds, in which deleting files makes room

  Writer(Core& core, Locator& locator) : core_(core), locator_(locator), turns_(core.loop) {}

  // Whether `bytes` more may be gathered now (always true when nothing is dirty).
  bool HasRoom(const InodeState& state, size_t bytes) const {
    return core_.dirty_bytes == 0 || core_.dirty_bytes + bytes <= core_.options.write_memory ||
           MayUseReserve(state, bytes);
  }
  // Whether a write at `offset` must wait for the file's progress, since its chunk holds its share of the memory. A
  // replica takes one write at a time, so a disk's queue is only as deep as there are chunks with data.
  bool HasUsedShare(const InodeState& state, uint64_t offset) const;
  // Starts writing out, and waits until there is room.
  Task<Status> MakeRoom(StatePtr file, size_t bytes);

  // Takes the bytes (which may cross chunks). The caller has seen to room and to `writes_blocked`.
  void Add(const StatePtr& state, uint64_t offset, const Buffer& data);
  // The same for a predecessor's WriteRecord. Nothing is sent before the next Push.
  void Inherit(Journal::Inherited record);
  // [begin, end) of one chunk becomes zeros. Nothing may be gathered there (Settle before).
  void AddZeros(const StatePtr& state, uint64_t index, uint32_t begin, uint32_t end);
  // Blocks of one chunk, from `begin` on, get those of another, which has these checksums; at most kMaxIo. The caller
  // looks at `refused` and `failure` when the chunk is settled.
  WriteOpPtr AddCopy(const StatePtr& state, uint64_t index, uint32_t begin, CopySource source,
                     std::vector<uint64_t> checksums);
  // The file shall be at least this long, though nothing was written there.
  void Extend(const StatePtr& state, uint64_t size);

  // Starts sending everything gathered; with `sync`, the last request of each chunk makes it durable.
  void Push(const StatePtr& state, bool sync = false);
  // What was added since (a value of Core::next_seq) is sent at once, and whoever wrote it waits: ends when all
  // replicas have it, or with its error, which nobody else hears of. What was gathered before must have been pushed
  // before.
  Task<Status> PutThrough(StatePtr state, uint64_t since);
  // `record` becomes the end of the file, as a whole or not at all (writer_append.cc). Gives the offset where it
  // begins; nothing: lease or credit was lacking, and none of it is part of the file. Meanwhile writes are blocked.
  Task<Result<std::optional<uint64_t>>> Append(StatePtr state, Payload record, std::vector<uint32_t> users);
  // Push, and waits until everything written before is applied or given up.
  Task<void> Settle(StatePtr state, bool sync = false);
  // The same when nobody waits for the caller, as after a close: other files may come first.
  Task<void> SettleQuietly(StatePtr state);
  Task<void> SettleChunk(StatePtr state, uint64_t index);
  // Commits what is applied.
  Task<void> Commit(StatePtr state);
  // The same, and ends when the request has left this process, if nobody can tell the difference: with the exclusive
  // lease others see the file only when all is committed.
  Task<void> CommitEarly(StatePtr state);
  // Settle and Commit.
  Task<void> Flush(StatePtr state);
  // The same, but it may end while the commit is under way, and then gives that. The metaserver executes it before
  // every later request, and a rename must name what it makes of the file (RenameRequest.committed_size).
  Task<std::shared_ptr<EarlyCommit>> FlushForRename(StatePtr state);
  Task<void> FlushAll();
  // For who needs the file's size to stay (InodeState::writes_blocked): waits until nobody else does, then writes wait
  // until AllowWrites.
  Task<void> BlockWrites(StatePtr state);
  void AllowWrites(const StatePtr& state);

  // Call it when a request or commit has ended. When none is left, the file's state may be dropped from memory.
  void Rest(const StatePtr& state);

  // To be called a few times a second: writes out what is old.
  void Tick();

 private:
  bool MayUseReserve(const InodeState& state, size_t bytes) const;
  bool IsStuck(const ChunkWriter& writer, SteadyTime now) const;
  void Cut(const StatePtr& state, const ChunkWriterPtr& writer, bool all);
  void RecordAnew(InodeId inode, ChunkWriter& writer);
  WriteOpPtr MakeOp(WriteBatch batch);
  void Enqueue(const StatePtr& state, const ChunkWriterPtr& writer, WriteOpPtr op);
  void Start(const StatePtr& state, const ChunkWriterPtr& writer);
  Task<void> AllSettled(StatePtr state);
  // Ends when all replicas have the bytes of all, or nobody tries any more: with the first error.
  static Task<Status> AllArrived(StatePtr state, const std::vector<WriteOpPtr>* ops);
  Task<void> Run(StatePtr state, ChunkWriterPtr writer);
  Task<void> AskForGrant(StatePtr state, ChunkWriterPtr writer);
  bool MaySendToSpare(const InodeState& state, const ChunkWriter& writer) const;
  void MarkSent(InodeState& state, ChunkWriter& writer, WriteOp& op, const Location& location) const;
  void SendWindow(const StatePtr& state, const ChunkWriterPtr& writer, const LocationPtr& location,
                  const std::shared_ptr<Connection>& connection);
  Task<void> SendOne(StatePtr state, ChunkWriterPtr writer, WriteOpPtr op, LocationPtr location,
                     std::shared_ptr<Connection> connection);
  void Retire(ChunkWriter& writer);
  void Refused(ChunkWriter& writer, const WriteOpPtr& op, ChunkVersion version);
  static bool CorruptAgain(WriteOp& op, ChunkVersion version);
  void Applied(const StatePtr& state, ChunkWriter& writer, const WriteOpPtr& op, const LocationPtr& location,
               const pb::WriteChunkResponse& answer);
  Task<Status> Recover(StatePtr state, ChunkWriterPtr writer, LocationPtr location, Error error);
  Task<Result<LocationPtr>> ReportInTurn(StatePtr state, ChunkWriterPtr writer, LocationPtr location, ErrorCode reason);
  // When the op was tried first, and until when.
  SteadyTime StartClock(WriteOp& op) const;
  void GiveUp(const StatePtr& state, ChunkWriter& writer, const Error& error);
  void GiveUpAwaited(const StatePtr& state, ChunkWriter& writer, const Error& error);
  void GiveUpLost(InodeState& state, ChunkWriter& writer, const WriteOpPtr& op, const Error& error);
  // Nobody would take a commit: the file is gone or another's, or this client is stopping.
  static bool IsOver(ErrorCode why) {
    return why == ErrorCode::kStale || why == ErrorCode::kNotFound || why == ErrorCode::kCancelled;
  }
  // A write is given up that may have reached some replicas, behind the end of the file.
  static void Tear(InodeState& state, const ChunkWriter& writer, const WriteOp& op, ErrorCode why);
  std::vector<WriteOpPtr> PartsOf(const WriteOp& op);
  void Credit(size_t bytes);
  Task<void> CommitOnce(StatePtr state);
  pb::CommitWriteRequest RequestFor(const InodeState& state, Uncommitted::Commit& commit) const;
  void Committed(InodeState& state, const Uncommitted::Commit& commit, const pb::CommitWriteResponse& response,
                 uint64_t since);
  Task<void> FlushOne(StatePtr state, size_t* left, WaitList* done);
  Task<void> CommitInBackground(StatePtr state);
  std::vector<WriteOpPtr> SendRecord(const StatePtr& state, uint64_t begin, const Payload& record);
  Task<Result<bool>> CommitRecord(StatePtr state, uint64_t begin, uint64_t end, uint64_t epoch);
  void DropRecord(const StatePtr& state, uint64_t begin, ErrorCode why);

  // How long the head of a chain may take for an answer, since the last ones: the links behind it may be slow.
  Duration PatienceWith(const WriteOp& op, const std::string& head);
  void NoteAnswer(const std::string& head, Duration took);
  void NoteSlow(const ChunkWriter& writer, const std::string& head);

  Core& core_;
  Locator& locator_;
  std::unordered_map<std::string, Duration> patience_;   // by address, where it is more than options.write_try
  std::unordered_map<std::string, SteadyTime> busy_at_;  // by address: its last late answer; never erased
  size_t sending_ = 0;                                   // chunks
  bool any_stuck_ = false;                               // of them, at the last tick
  size_t quiet_reports_ = 0;                             // under way, of chunks for which nobody waits
  WaitList turns_;                                       // woken when one has ended or somebody waits, and now and then
};

}  // namespace shoal::client

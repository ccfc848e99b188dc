// Writer: sends written bytes to the chunkservers, and the resulting file size to the metaserver.
#pragma once

#include "client/state/core.h"
#include "client/state/locator.h"

namespace shoal::client {

// Buffers writes, cuts them into requests of up to 1 MiB, and sends several requests per chunk at a time, in order, to
// the first replica of the chunk's write chain. After a failure it resends the unanswered requests in order, if
// necessary after the metaserver has recovered the chunk. Writes that the replicas have acknowledged are then committed
// to the metaserver, which records the file's new size.
//
// While servers are away, a write whose caller has returned is retried without limit, and so is its commit. After
// options.timeout it is "overdue". A function that returns a status then fails, once it has itself waited that long,
// and its caller must not count on the writes having ended. The other functions go on waiting.
//
// Owner: EngineImpl; runs on its event loop. If a server refuses a write, or the engine stops, the write is abandoned,
// and the error is stored in InodeState::errors.
class Writer {
 public:
  // How often a buffered write is retried for lack of space. With growing pauses that takes about four seconds, in
  // which deleting files may make room.
  static constexpr int kNoSpaceRounds = 14;

  Writer(Core& core, Locator& locator) : core_(core), locator_(locator), turns_(core.loop) {}

  // Returns whether the write buffer has room for `bytes` more bytes. An empty buffer has room for any write.
  bool HasRoom(const InodeState& state, size_t bytes) const {
    return core_.dirty_bytes == 0 || core_.dirty_bytes + bytes <= core_.options.write_memory ||
           MayUseReserve(state, bytes);
  }
  // Returns whether a write at `offset` must wait because its chunk already uses its share of the write buffer. The
  // buffer is shared out because a replica applies one write at a time, so only writes to several chunks fill a disk's
  // queue.
  bool HasUsedShare(const InodeState& state, uint64_t offset) const;
  // Starts sending the buffered writes of all files, and waits until the write buffer has room for `bytes` more bytes.
  Task<Status> MakeRoom(StatePtr file, size_t bytes);

  // Buffers a write of `data` at file offset `offset`; it may span chunks. The caller must have checked that the buffer
  // has room and that `state->writes_blocked` is false.
  void Add(const StatePtr& state, uint64_t offset, const Buffer& data);
  // Buffers a write from the crash journal of the mount's previous process. This call sends nothing.
  void Inherit(Journal::Inherited record);
  // Queues a write of zeros to [begin, end) of chunk `index`. Requires that no writes are buffered there, so call
  // Settle first.
  void AddZeros(const StatePtr& state, uint64_t index, uint32_t begin, uint32_t end);
  // Queues a server-side copy of at most kMaxIo bytes from `source` to offset `begin` of chunk `index`. `checksums` has
  // the expected checksum of each source block. After SettleChunk, the caller must check the result's `refused` and
  // `failure`.
  WriteOpPtr AddCopy(const StatePtr& state, uint64_t index, uint32_t begin, CopySource source,
                     std::vector<uint64_t> checksums);
  // Extends the file to at least `size` bytes without writing data. The next commit reports that to the metaserver.
  void Extend(const StatePtr& state, uint64_t size);
  // Truncates the file to `size` if that takes away only bytes that no server has been sent, and a buffered byte then
  // ends the file. Otherwise returns false, and changes nothing.
  bool CutBuffered(const StatePtr& state, uint64_t size);

  // Starts sending the file's buffered writes. With `sync`, each chunk's last request, if not sent yet, also asks the
  // replicas to sync the chunk.
  void Push(const StatePtr& state, bool sync = false);
  // Sends the writes added since `since`, a value of Core::next_seq, and waits until all replicas have them. An error
  // is returned only to the caller, not recorded on the file. Requires that Push was called before adding those writes,
  // so that they share no request with older ones.
  Task<Status> PutThrough(StatePtr state, uint64_t since);
  // Appends `record` to the file, either whole or not at all (writer_append.cc). Returns the offset where it begins.
  // Returns nullopt if nothing was appended and the caller may retry, as when the lease or quota credit was lacking.
  // The caller must have called BlockWrites.
  Task<Result<std::optional<uint64_t>>> Append(StatePtr state, Payload record, std::vector<const Cred*> writers);
  // Sends the file's buffered writes, and waits until all earlier writes have been applied by the replicas or
  // abandoned.
  Task<Status> Settle(StatePtr state, bool sync = false);
  // Flushes the file's data like Settle, for use when no program waits for the result, as after a close. After a server
  // failure, other files' chunks may then be recovered first.
  Task<void> SettleQuietly(StatePtr state);
  Task<Status> SettleChunk(StatePtr state, uint64_t index);
  // Tells the metaserver the size and mtime that result from the writes that the replicas have applied, and waits for
  // its answer.
  Task<Status> Commit(StatePtr state);
  // Commits like Commit, but may return as soon as the request has left this process. It does so only under the
  // exclusive lease, since other clients then can't see the file before the commit is done.
  Task<Status> CommitEarly(StatePtr state);
  // Sends the file's buffered writes, waits for the replicas, and commits the new size to the metaserver.
  Task<Status> Flush(StatePtr state);
  Task<void> Drain(StatePtr state);          // the same, however long it takes
  Task<Status> FlushIfDirty(InodeId inode);  // Flush, if this client has unflushed writes to the file
  Task<void> FlushQuietly(StatePtr state);   // like Drain, with SettleQuietly
  // Flushes the file before a rename. If the commit of its size could be sent asynchronously, returns that commit
  // without waiting for the answer; otherwise waits and returns null. The metaserver executes such a commit before all
  // later requests, and the rename must carry the size that it sets (RenameRequest.committed_size).
  Task<Result<std::shared_ptr<EarlyCommit>>> FlushForRename(StatePtr state);
  Task<Status> FlushAll();
  // Makes new writes to the file wait until AllowWrites, for an operation that needs the file's size to stay fixed.
  // First waits until no other operation is blocking writes, and no lease recall is collecting mapped pages.
  Task<void> BlockWrites(StatePtr state);
  // Blocks writes for a truncation to `size`, and flushes the earlier ones. Overdue writes beyond `size` are abandoned.
  // If this fails, writes are not blocked. It can't wait for a recall, because the kernel writes no pages back until
  // the truncation has ended. So it overtakes the pages that a recall has collected, and the caller must cut those too
  // (MappedStores::Cut).
  Task<Status> BeginTruncation(StatePtr state, uint64_t size);
  void AllowWrites(const StatePtr& state);

  // Call this when a write request or commit of the file has ended. If none is left, it may remove the file's state
  // from memory.
  void Rest(const StatePtr& state);

  // Sends the buffered writes, and the commits, that have waited for options.gather_age. Call it a few times a second.
  void Tick();
  // Waits until no commit of the file is in flight.
  Task<Status> AwaitCommit(StatePtr state) const;

 private:
  bool MayUseReserve(const InodeState& state, size_t bytes) const;
  bool IsStuck(const ChunkWriter& writer, SteadyTime now) const;
  void Cut(const StatePtr& state, const ChunkWriterPtr& writer, bool all);
  void RecordAnew(InodeId inode, ChunkWriter& writer);
  WriteOpPtr MakeOp(WriteBatch batch);
  void Enqueue(const StatePtr& state, const ChunkWriterPtr& writer, WriteOpPtr op);
  void Start(const StatePtr& state, const ChunkWriterPtr& writer);
  Task<Status> AllSettled(StatePtr state, SteadyTime until);
  // Waits until each of `ops` has been applied by all replicas or abandoned. Returns the first error.
  static Task<Status> AllArrived(StatePtr state, const std::vector<WriteOpPtr>* ops);
  Task<void> Run(StatePtr state, ChunkWriterPtr writer);
  Task<void> AskForGrant(StatePtr state, ChunkWriterPtr writer);
  bool MaySendToSpare(const InodeState& state, const ChunkWriter& writer) const;
  void MarkSent(InodeState& state, ChunkWriter& writer, WriteOp& op, const Location& location) const;
  void SendWindow(const StatePtr& state, const ChunkWriterPtr& writer, const LocationPtr& location,
                  const std::shared_ptr<Connection>& connection);
  bool IsOnlyWriter(const InodeState& state) const;
  Task<void> SendOne(StatePtr state, ChunkWriterPtr writer, WriteOpPtr op, LocationPtr location,
                     std::shared_ptr<Connection> connection);
  void Retire(ChunkWriter& writer);
  void Refused(ChunkWriter& writer, const WriteOpPtr& op, ChunkVersion version);
  static bool CorruptAgain(WriteOp& op, ChunkVersion version);
  void Applied(const StatePtr& state, ChunkWriter& writer, const WriteOpPtr& op, const LocationPtr& location,
               const pb::WriteChunkResponse& answer);
  Task<Status> Recover(StatePtr state, ChunkWriterPtr writer, LocationPtr location, Error error);
  Task<Result<LocationPtr>> ReportInTurn(StatePtr state, ChunkWriterPtr writer, LocationPtr location, ErrorCode reason);
  // Returns when `op` becomes overdue. The first call sets that to options.timeout from now.
  SteadyTime StartClock(WriteOp& op) const;
  void Failed(const StatePtr& state, ChunkWriter& writer, const Error& error);
  Task<void> PauseAfter(StatePtr state, ChunkWriterPtr writer, Error error);
  bool IsUnwanted(const InodeState& state, const ChunkWriter& writer) const;
  void GiveUp(const StatePtr& state, ChunkWriter& writer, const Error& error);
  void HandOverDiscarded(const InodeState& state, const ChunkWriter& writer) const;
  void GiveUpAwaited(const StatePtr& state, ChunkWriter& writer, const Error& error,
                     SteadyTime queued_until = SteadyTime::max());
  void GiveUpLost(InodeState& state, ChunkWriter& writer, const WriteOpPtr& op, const Error& error);
  // Returns whether the error `why` makes a further commit pointless: the file is gone, another client has changed it,
  // or this client is stopping.
  static bool IsOver(ErrorCode why) {
    return why == ErrorCode::kStale || why == ErrorCode::kNotFound || why == ErrorCode::kCancelled;
  }
  // Call this when abandoning `op`. If it may have left bytes beyond the end of the file on some replicas, makes the
  // next commit report that, so that those bytes get cleared.
  static void Tear(InodeState& state, const ChunkWriter& writer, const WriteOp& op, ErrorCode why);
  std::vector<WriteOpPtr> PartsOf(const WriteOp& op);
  void Credit(size_t bytes);
  // Returns the size that a commit would report now.
  static uint64_t StoredEnd(const InodeState& state) {
    return state.uncommitted.StoredEnd(state.writers.FirstPendingFrom(state.attr.size));
  }
  Task<Status> CommitOnce(StatePtr state);
  Task<Status> SendCommit(StatePtr state, Uncommitted::Commit commit, pb::CommitWriteRequest request,
                          bool asynchronous);
  Task<void> RepeatCommit(StatePtr state, Uncommitted::Commit commit, pb::CommitWriteRequest request);
  pb::CommitWriteRequest RequestFor(const InodeState& state, Uncommitted::Commit& commit) const;
  void Committed(InodeState& state, const Uncommitted::Commit& commit, const pb::CommitWriteResponse& response,
                 uint64_t since);
  Task<void> FlushOne(StatePtr state, Status* all);
  Task<void> CommitInBackground(StatePtr state);
  std::vector<WriteOpPtr> SendRecord(const StatePtr& state, uint64_t begin, const Payload& record);
  Task<Result<bool>> CommitRecord(StatePtr state, uint64_t begin, uint64_t end, uint64_t epoch);
  void DropRecord(const StatePtr& state, uint64_t begin, ErrorCode why);

  // Returns the timeout for one attempt to send `op` to `head`, the first server of its write chain. It adapts to
  // earlier timeouts, since the links further down the chain may be slow.
  Duration PatienceWith(const WriteOp& op, const std::string& head);
  void NoteAnswer(const std::string& head, Duration took);
  void NoteSlow(const ChunkWriter& writer, const std::string& head);

  Core& core_;
  Locator& locator_;
  // Write timeouts by server address, for the servers that have needed more than options.write_try.
  std::unordered_map<std::string, Duration> patience_;
  // The time of each server's last slow answer, by address. Entries are never erased, as writes in flight point to
  // them.
  std::unordered_map<std::string, SteadyTime> busy_at_;
  size_t sending_ = 0;        // number of chunks whose writes are being sent
  bool any_stuck_ = false;    // whether the last Tick found a chunk whose oldest write had been pending for kStuckAfter
  size_t quiet_reports_ = 0;  // number of chunk recoveries in flight for writes that no caller waits for
  std::optional<Error> overdue_;  // why some file's writes were overdue at the last Tick
  // Wakes the tasks that wait to request a chunk recovery: when a recovery ends, when a caller begins to wait for a
  // file's writes, and at each Tick.
  WaitList turns_;
};

}  // namespace shoal::client

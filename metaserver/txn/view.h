// View: what one attempt of one operation sees and changes.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <type_traits>
#include <unordered_map>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/result.h"
#include "common/base/task.h"
#include "common/proto/meta.pb.h"
#include "common/proto/record.pb.h"
#include "metaserver/db/keys.h"
#include "metaserver/db/store.h"
#include "metaserver/txn/file_system.h"

namespace shoal::meta {

class BusyTable;
class Commit;
class IdAllocator;
class SessionTable;

// Something an operation needs done before it can go on, that takes time (asking a chunkserver, ...). Run by the
// driver off the operation; when it fails the operation fails with its error, else the operation starts again.
using Prerequisite = std::move_only_function<Task<Status>()>;

// What an operation holds for each inode from one attempt to the next, until it ends (LeaseQueue).
using Tickets = std::unordered_map<InodeId, std::shared_ptr<void>>;

// What an abandoned attempt waits for. A plain value.
struct Needs {
  std::vector<ColdKey> cold;
  bool optional = false;  // the operation can do without some of those
  std::optional<InodeId> busy;
  Prerequisite prerequisite;
  std::optional<Duration> retry_after;
  bool ids = false;
};

// A change of a file's content, and whose it is. A plain value.
struct ContentChange {
  InodeId file;
  SessionId session;
  uint32_t uid = kUnknownUser;
};

// An operation is a function that reads and changes records through a View, at one instant of the namespace thread:
// it may be run several times, and only the changes of its last, successful run count. A read of a record that has
// to wait fails with a special error ("cold"): return it at once (TRY does); the driver fetches the record and runs
// the function again from the start. So a function must have no effects but through its View and its response.
// Pointers that getters return are good until the function returns, or the same record is changed.
// Owner: the driver, for one attempt. Namespace thread only.
class View {
 public:
  // Where records, numbers and waits come from.
  struct Sources {
    Store& store;
    Commit& commit;
    IdAllocator& ids;
    BusyTable& busy;
    SessionTable& sessions;
    const FileSystem& file_system;
  };
  // `recipe`: of an earlier execution of the same, which is repeated (hand_in.h); it outlives this.
  View(const Sources& sources, const pb::Caller* caller, int64_t now_ns, bool answered, const pb::Recipe* recipe);
  ~View();
  View(const View&) = delete;
  View& operator=(const View&) = delete;

  const FileSystem& file_system() const { return sources_.file_system; }
  // Who asks; for internal operations root, of session 0.
  const pb::Caller& caller() const { return *caller_; }
  // Whose change this is: the caller's, or null for the metaserver's own work. It outlives this.
  const pb::Caller* actor() const { return actor_; }
  void ActFor(const pb::Caller* caller) { actor_ = caller; }
  // The users whose writes the actor commits; none: the change is its own. They outlive this.
  std::span<const uint32_t> editors() const { return editors_; }
  void SetEditors(std::span<const uint32_t> users) { editors_ = users; }
  // The actor's client (Session::author); 0: none.
  uint64_t author() const;
  const AreaTable& areas() const { return sources_.file_system.areas; }
  SessionId session() const { return SessionId(caller_->session()); }
  // Whether a client other than the actor's may have the file open for writing.
  bool IsWrittenElsewhere(InodeId file) const;
  int64_t now_ns() const { return now_ns_; }
  // The request is replayed after a power cut. It was permitted and answered before; whatever depended on more than
  // the records comes from the recipe.
  bool again() const { return recipe_ != nullptr; }
  // The program has its answer already, so read-only mode must not refuse the request. True for a replay, and for an
  // early request (Caller.early) of a client that has not yet acknowledged the present mode (Mode::HasSettled).
  bool answered() const { return answered_; }

  // ---- reading. A null pointer: there is no such record. ----
  template <typename T>
  Result<const T*> Get(const Key& key) {
    static_assert(std::is_base_of_v<Message, T>);
    const Message* message = nullptr;
    if (!FindMessage(key, T::default_instance(), true, &message)) [[unlikely]]
      return ColdError();
    return static_cast<const T*>(message);
  }
  Result<const pb::InodeRecord*> GetInode(InodeId id) { return Get<pb::InodeRecord>(InodeKey(id)); }
  Result<const pb::ExtentRecord*> GetExtent(InodeId id, uint64_t index) {
    return Get<pb::ExtentRecord>(ExtentKey(id, index));
  }
  Result<const pb::ChunkRecord*> GetChunk(ChunkId id) { return Get<pb::ChunkRecord>(ChunkKey(id)); }
  // The chunk that a file has at an index; null also for a hole. `id` is set unless it is a hole.
  Result<const pb::ChunkRecord*> GetChunkAt(InodeId file, uint64_t index, ChunkId* id = nullptr) {
    TRY_ASSIGN(const pb::ExtentRecord* extent, GetExtent(file, index));
    if (!extent) return nullptr;
    if (id) *id = ChunkId(extent->chunk());
    return GetChunk(ChunkId(extent->chunk()));
  }
  Result<const pb::TruncateIntent*> GetTruncate(InodeId id) { return Get<pb::TruncateIntent>(TruncateKey(id)); }
  Result<const pb::ServerRecord*> GetServer(ServerId id) { return Get<pb::ServerRecord>(ServerKey(id)); }
  Result<const pb::XattrsRecord*> GetXattrs(InodeId id) { return Get<pb::XattrsRecord>(XattrsKey(id)); }
  // Directory entries: see dentry.h.
  // As it was before this attempt changed anything.
  template <typename T>
  Result<const T*> GetBefore(const Key& key) {
    const Message* message = nullptr;
    if (!FindStored(key, T::default_instance(), true, &message)) return ColdError();
    return static_cast<const T*>(message);
  }
  // From now on inodes, entries, xattrs and extents are read as a snapshot has them, and nothing may be changed; 0:
  // live again. What was outside the snapshot's area may be missing. Errors: kStale.
  Status ReadAt(uint64_t snapshot);
  // The same for a snapshot that is recorded, but not listed yet.
  void ReadAtUnlisted(uint64_t snapshot) { snapshot_ = snapshot; }
  uint64_t snapshot() const { return snapshot_; }

  // The record if it can be had at once. Null also when it would take the disk, or is damaged. Never fails.
  template <typename T>
  const T* Peek(const Key& key) {
    const Message* message = nullptr;
    FindMessage(key, T::default_instance(), false, &message);
    return static_cast<const T*>(message);
  }
  // Names records that will be read, so that they are fetched together. Never fails.
  template <typename T>
  void Want(const Key& key) {
    const Message* message = nullptr;
    FindMessage(key, T::default_instance(), true, &message);
  }
  // Get and Want for a record that the answer can do without. If it is damaged, the operation does not fail: it starts
  // again, and then gets only what Peek gives.
  template <typename T>
  Result<const T*> GetOptional(const Key& key) {
    if (read_failed_) return Peek<T>(key);
    needs_.optional = true;
    return Get<T>(key);
  }
  template <typename T>
  void WantOptional(const Key& key) {
    if (read_failed_) return;
    needs_.optional = true;
    Want<T>(key);
  }

  // ---- changing ----
  // The record for changing; it must exist and have been read in this attempt (CHECKed).
  template <typename T>
  T* Mutable(const Key& key) {
    return static_cast<T*>(MutableMessage(key, T::default_instance()));
  }
  pb::InodeRecord* MutableInode(InodeId id) { return Mutable<pb::InodeRecord>(InodeKey(id)); }
  pb::ChunkRecord* MutableChunk(ChunkId id) { return Mutable<pb::ChunkRecord>(ChunkKey(id)); }
  // A new, empty record under this key; replaces what may be there (which need not have been read).
  template <typename T>
  T* Put(const Key& key) {
    return static_cast<T*>(PutMessage(key, T::default_instance()));
  }
  pb::InodeRecord* PutInode(InodeId id) { return Put<pb::InodeRecord>(InodeKey(id)); }
  // These are in memory, and need not have been read. Null: there is none.
  pb::AreaRecord* MutableArea(InodeId directory);
  pb::SnapshotRecord* MutableSnapshot(uint64_t number);
  pb::FeedState* MutableFeed(uint64_t id);
  void Delete(const Key& key);  // need not have been read, nor exist

  // New ids. Fail (cold) while the next range is being made durable.
  // Marks its entries, extents and xattrs as known to be absent. `chosen`: by the client, among those that were
  // reserved for it.
  Result<InodeId> NewInodeId(InodeId chosen = {});
  Result<ChunkId> NewChunkId();
  Result<InstanceId> NewInstanceId();
  Result<SessionId> NewSessionId();
  Result<ServerId> NewServerId();
  Result<uint64_t> NewOrder();  // orders to chunkservers
  Result<uint64_t> NewLease();  // fencing numbers: each is higher than all before
  // Servers that replicas were placed on: noted for the recipe, and (again()) what was noted then.
  void NotePlaced(const std::vector<ServerId>& servers);
  Result<std::vector<ServerId>> PlacedThen();

  // ---- waiting: each fails (cold) when there is something to wait for; return that error ----
  // Until a multi-step change of the inode's size (BusyTable) has ended.
  Status WaitWhileBusy(InodeId id);
  // Runs `task` and starts the operation again.
  Status Require(Prerequisite task);
  // The operation starts again after `delay`, unless its deadline comes first.
  Status RetryAfter(Duration delay);
  std::shared_ptr<void>& TicketFor(InodeId id) { return (*tickets_)[id]; }

  // ---- effects in memory ----
  // Runs at the instant when the batch was submitted, with its number (0 when nothing was changed).
  void OnApplied(std::move_only_function<void(TxnId)> effect) { effects_.push_back(std::move(effect)); }
  // The answer waits until the batch is durable, not only logged.
  void AnswerWhenDurable() { durable_ = true; }
  // What it changes may stay in other clients' caches as it was.
  void LeaveCaches() { leave_caches_ = true; }

  // The program was told that this succeeded, so no quota may refuse it.
  void MarkPrepaid() { prepaid_ = true; }
  bool prepaid() const { return prepaid_ || again() || caller_->early() != 0; }

  // For change feeds: the operation changes a file's content, or lets a client do so. The first is by the actor.
  void MarkWritten(InodeId file) { MarkWritten(WriteByActor(file)); }
  void MarkWritten(const ContentChange& change) {
    if (!areas().feeds().empty()) written_ = change;
  }
  ContentChange WriteByActor(InodeId file) const {
    return actor_ ? ContentChange{file, SessionId(actor_->session()), actor_->uid()} : ContentChange{file};
  }
  const ContentChange& written() const { return written_; }  // without a file: none

  bool Changes(const Key& key) { return FindChange(key) != nullptr; }
  bool changed() const { return !changes_.empty(); }
  const std::vector<RecordChange>& changes() const { return changes_; }
  bool leaves_caches() const { return leave_caches_; }
  // Whether an error came from one of the above, not from the operation itself.
  bool abandoned() const { return abandoned_; }

 private:
  friend class Applier;
  friend class Driver;
  // Completes RecordChange::before. Fails (cold) when that takes the disk.
  Status ReadReplaced();
  std::unexpected<Error> ColdError();
  // False: it is cold, and with `fetch` will be there for the next attempt.
  bool FindMessage(const Key& key, const Message& prototype, bool fetch, const Message** message);
  bool FindStored(const Key& key, const Message& prototype, bool fetch, const Message** message);
  bool FindInSnapshot(const Key& key, const Message& prototype, bool fetch, const Message** message);
  Message* MutableMessage(const Key& key, const Message& prototype);
  Message* PutMessage(const Key& key, const Message& prototype);
  RecordChange* FindChange(const Key& key);
  Result<uint64_t> NewId(int which);
  Result<uint64_t> NextOfRecipe(int which);
  Result<InodeId> TakeInodeId(InodeId chosen);

  const Sources& sources_;
  const pb::Caller* caller_;
  const pb::Caller* actor_ = caller_;
  std::span<const uint32_t> editors_;
  ContentChange written_;
  uint64_t snapshot_ = 0;
  bool prepaid_ = false;
  const int64_t now_ns_;
  const bool answered_;
  const pb::Recipe* recipe_;
  int recipe_used_ = 0;
  std::vector<uint64_t> numbers_;  // for the recipe
  TxnId seen_;                     // the highest transaction that anything read here belongs to
  int read_here_ = 0;              // records that were not in the cache
  bool read_failed_ = false;       // for an earlier attempt
  bool abandoned_ = false;
  bool durable_ = false;
  bool leave_caches_ = false;
  Needs needs_;
  Tickets* tickets_ = nullptr;  // set by the driver
  std::vector<RecordChange> changes_;
  std::unordered_map<Key, size_t, KeyHash> places_;  // in `changes_`, once those are many
  std::vector<std::move_only_function<void(TxnId)>> effects_;
  std::vector<std::pair<KeyKind, uint64_t>> fresh_;  // marked when the attempt succeeds
};

}  // namespace shoal::meta

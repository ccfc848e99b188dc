// Leases: grants clients the right to cache inodes, and recalls it.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <unordered_map>
#include <utility>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/metrics.h"
#include "common/base/result.h"
#include "metaserver/sessions/contention.h"
#include "metaserver/sessions/lease_queue.h"
#include "metaserver/sessions/lease_table.h"
#include "metaserver/sessions/range_table.h"
#include "metaserver/sessions/small_changes.h"
#include "metaserver/txn/applier.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/file_users.h"
#include "metaserver/txn/view.h"

namespace shoal::pb {
class AcquireLeaseRequest;
class AcquireLeaseResponse;
class DelayRecallRequest;
class DelayRecallResponse;
class ListLeasesRequest;
class ListLeasesResponse;
class OpenSessionRequest;
class RecallLeasesRequest;
class RecallLeasesResponse;
}  // namespace shoal::pb

namespace shoal::meta {

class ChunkHooks;
class HandIn;
class Sessions;
struct CallInfo;
struct Session;

// What a request that changes a file's data means for the leases of other clients (Leases::Write).
enum class WriteKind {
  kAppend,     // adds bytes behind the end; under an append lease, the other clients keep their pages
  kOverwrite,  // may change any byte
  kMerge,      // the empty commit by which a client waits for its turn to write what was stored into a mapping
  kResize,     // a fallocate or clone, during which the client blocks its own writes
};

// Grants and recalls leases. A shared lease lets a client cache an inode's attributes, and a file's data or a
// directory's names. An exclusive lease also lets it buffer writes, and complete changes to attributes and names before
// the metaserver has answered. Leases come with answers, and last until they are recalled or the session ends.
//
// An operation names the inodes that it reports to its client (Tell) and those that it changes (Change). If other
// clients hold conflicting leases, they are recalled, and the operation restarts when the holders have answered. The
// namespace thread never blocks. Waiting operations are served in order (LeaseQueue). The requests that a holder needs
// to give up a lease (write, allocate, commit) don't wait for other leases.
//
// The exclusive holder of a directory may create and remove names ahead of the metaserver (Caller.early), but only
// within kNamesTerm of last hearing from it. So a silent holder keeps others from reading the names for no longer than
// that.
//
// An append lease is stored as an exclusive lease, alongside other clients' leases that are suspended for appends
// (LeaseHolder::keeps_below). Its client treats it as a shared lease that also allows writing past the end of the file.
//
// A range lease lets a client buffer writes to some bytes of a file, while other clients write others
// (leases_ranges.cc).
//
// A path lease covers only a directory's permissions and the places of its subdirectories. Clients get it while they
// change the directory by turns (contention.h). It is stored as a shared lease that is suspended for all other names.
//
// A holder that does not answer within the session timeout loses its session, and its writes are fenced. Leases are
// kept in memory only. After a restart, clients that reconnect in time reclaim theirs; later ones have lost them.
// Owner: Core; namespace thread.
class Leases final : public Component, public RecordWatcher, CoreContext {
 public:
  Leases(const CoreContext& context, Sessions& sessions, HandIn& hand_in);
  ~Leases() override;
  // Registers ACQUIRE_LEASE, DELAY_RECALL and LIST_LEASES.
  void Register() override;
  void Interrupt() override;
  // Sets the source of the chunk locations that come with a lease. Without one, none come.
  void UseChunks(ChunkHooks& chunks) { chunks_ = &chunks; }
  // Sets a callback for when a client has answered a recall. It receives the lease that the client keeps.
  void OnReturned(std::function<void(SessionId, InodeId, LeaseMode)> callback) { on_returned_ = std::move(callback); }

  // ---- called inside operations, which must return any error at once ----
  // Call before reporting the inode to `session`. First recalls another client's exclusive lease, since that client may
  // have newer state. Returns the lease that the session then holds: `want` if nothing conflicts, or else less. With
  // `insist`, recalls the conflicting shared leases too. A nonzero `keep_below` is the file's size, and means that an
  // append lease is enough.
  Result<LeaseMode> Tell(View& view, SessionId session, InodeId id, LeaseMode want = LeaseMode::kShared,
                         bool insist = false, uint64_t keep_below = 0);
  // Tries to grant a path lease in place of Tell, and returns whether the session then holds one. Never waits.
  bool TellPath(View& view, SessionId session, InodeId directory);
  bool IsContended(InodeId directory) { return ContentionOf(directory).contended(); }
  // Tries to grant a shared lease without waiting, for directory listings, and returns the session's lease. Returns
  // nullopt if another client holds the exclusive lease; the caller must then omit the inode's attributes.
  std::optional<LeaseMode> TellNow(SessionId session, InodeId id);
  // Downgrades other clients' exclusive leases on `ids` to shared, which makes them send their buffered changes.
  // Restarts the operation if there were any.
  Status TellLater(View& view, SessionId session, const std::vector<InodeId>& ids);
  // Returns the session's lease on the inode, or kNone if that lease is being recalled.
  LeaseMode Held(SessionId session, InodeId id) {
    return asked_.contains({session, id}) ? LeaseMode::kNone : table_.Held(session, id);
  }
  // Call before `session` reads a directory's names. Recalls another client's exclusive lease, since that client may
  // have unsent changes.
  Status ReadNames(View& view, SessionId session, InodeId directory);
  // Returns whether clients have competed for the inode within the last second. An exclusive lease would then only go
  // back and forth.
  bool IsSharedLately(InodeId id);
  // Returns the lease to offer a session that changes the directory: exclusive, unless clients have just competed for
  // it. If the others only read, it becomes exclusive again after a pause that keeps their cost of recalls low.
  LeaseMode OfferToChanger(SessionId session, InodeId directory);
  // Call before changing the inodes for `session`. Recalls all other clients' leases on them, and restarts the
  // operation if there were any.
  Status Change(View& view, SessionId session, const std::vector<InodeId>& ids);
  // For a small change, such as a chmod or one new name, this overload may suspend shared leases instead of recalling
  // them.
  Status Change(View& view, SessionId session, const std::vector<InodeChange>& changes);
  Status Change(View& view, SessionId session, InodeId id) {
    return Alone(session) ? Status() : Change(view, session, std::vector<InodeId>{id});
  }
  // Call before a change that matters only to the holder of an exclusive lease. Waits for that lease's recall; shared
  // leases are recalled without waiting.
  Status ChangeForOwner(View& view, InodeId id);
  // Call before changing a file's data; recalls other clients' leases on the file. Does not wait for a client whose own
  // write is waiting for recalls: two clients that flush mmap stores to answer a recall would deadlock.
  //
  // A resize holds its client's dirty pages back, so that client can't answer a recall before the resize has ended.
  // Hence writes wait for a client that resizes, and the resize overtakes the clients that wait for their turn to
  // merge. Those have nothing cached any more, and learn the new size before they write.
  Status Write(View& view, SessionId session, InodeId id, WriteKind kind);
  // Like Write with kResize, for a truncation to `size`. Two truncations may each hold back the dirty pages that the
  // other waits for (DELAY_RECALL). The one to the greater size then goes first, and the other client keeps its pages:
  // its own truncation cuts off whatever the first has removed, so they bring nothing back.
  Status Truncate(View& view, SessionId session, InodeId id, uint64_t size) { return Resize(view, session, id, size); }
  // Call for a change of attributes that must take effect at once. Invalidates other clients' cached attributes
  // afterwards, without waiting for them.
  void ChangeFirst(View& view, SessionId session, InodeId id);
  // Fails with `refusal` if a client other than `session` uses the file in this way. Knows of a client that executes
  // the file under its lease only once that lease has been suspended or recalled.
  Status CheckUnused(View& view, SessionId session, InodeId id, FileUse use, ErrorCode refusal = ErrorCode::kTextBusy);
  // Gives the exclusive lease back to a session that is flushing writes buffered under a lease that it lost, unless
  // another client holds one. Others then wait until the flush is complete; the client is not told. Requires that
  // nobody else has changed the file since.
  void Renew(SessionId session, InodeId id);
  // Returns whether a file must outlive its last name, because a client may have it open or a kernel may know it.
  bool MayBeHeld(InodeId file);
  // Suspends a lease on a file at its holder's wish. Other clients can then read, move and remove it without a recall.
  void HandBack(SessionId session, InodeId file);
  // Returns whether no other session holds any lease, so that there can be no conflicts.
  bool Alone(SessionId session) const {
    return table_.sessions() == 0 || (table_.sessions() == 1 && table_.CountOf(session) > 0);
  }
  // Returns whether the leases on the file allow that the session is writing it. Having no lease here does not rule
  // that out: a client that has not reconnected after a restart may still rely on its old one.
  bool MayBeWriting(SessionId session, InodeId id) {
    return WritesRanges(session, id) ||
           (table_.Held(session, id) != LeaseMode::kShared && !table_.HasOtherHolder(session, id));
  }
  // Returns whether the session may buffer writes under a range lease. Other sessions may then do so too.
  bool WritesRanges(SessionId session, InodeId file) const { return ranges_.IsWriter(session, file); }
  // Returns whether the session may change the inode ahead of the metaserver, under a lease that a request to this
  // metaserver has brought. A lease that the client has merely claimed after a restart proves no right to the inode.
  bool WasGrantedExclusive(SessionId session, InodeId id) {
    return MayBuffer(session, id) && !claimed_.contains({session, id});
  }
  size_t CountOf(SessionId session) const { return table_.CountOf(session); }
  uint64_t steps() const { return table_.steps(); }

  // ---- for snapshots ----
  // Returns whether the session may have changes to the inode that it has not sent yet, even if its lease is being
  // recalled.
  bool MayBuffer(SessionId session, InodeId id) {
    return table_.Held(session, id) == LeaseMode::kExclusive || overdue_.contains({session, id});
  }
  // Returns an upper bound on the number of inodes for which the session may have unsent changes.
  size_t CountBuffered(SessionId session) const;
  // Returns the inodes for which the session may have unsent changes. IsWatchValid then stays true until the session
  // gets another exclusive lease or reconnects, or one of these inodes may have moved.
  std::vector<InodeId> WatchBuffered(SessionId session);
  bool IsWatchValid(SessionId session) const { return watched_.contains(session); }
  void EndWatches() { watched_.clear(); }

  // ---- sessions ----
  // Restores the leases that a client claims when it reconnects after a metaserver restart. Returns false if it is too
  // late, because other requests are already being served.
  bool Reclaim(SessionId session, const pb::OpenSessionRequest& request);
  // Returns whether the client's process seems to have exited: its connection closed, and it has not reconnected for
  // about two seconds (longer with many clients).
  bool HasExited(SessionId session) const;
  // Records that the session has connected or reconnected, and watches for the connection to close.
  void Connected(SessionId session, Connection& connection);

 private:
  // With more holders of an inode than this, leases are recalled rather than suspended, since each later change
  // examines all suspended holders.
  static constexpr size_t kMostSuspended = 128;
  // The change for which a path lease counts as suspended (MarkOf). It is far from InodeChange::kAttributes.
  static constexpr uint64_t kForNames = uint64_t{1} << 63;

  // A truncation's new size and its session, which breaks ties. The greater one may overtake the lesser.
  using Truncation = std::pair<uint64_t, SessionId>;
  struct Wanted {
    SessionId session;
    InodeId inode;
    LeaseMode leave = LeaseMode::kNone;  // the most that the holder may keep
    // If set and `leave` is kShared, the lease is downgraded after kNamesTerm even if the holder has not answered.
    bool directory = false;
    uint64_t small = 0;  // if not 0, suspending the lease is enough (InodeChange::small)
    std::string name{};
    uint64_t keep_below = 0;    // if not 0, the holder may keep its pages below this offset
    bool spares_write = false;  // don't wait for the holder while its own write is waiting for recalls
    bool spares_merge = false;  // the same, but only if that write is a WriteKind::kMerge
    // The truncation that needs the recall, if any. It does not wait for a holder whose lesser one delays the answer.
    std::optional<Truncation> truncation{};
    LeaseQueue::PlacePtr place{};  // of the operation that waits for the recall, if any
  };
  // An inode for which clients have recently competed.
  struct Sharing {
    SteadyTime since{};
    SessionId changer;  // the only client that changes the inode; none if several do
    SteadyTime changer_waits_until = SteadyTime::max();
  };
  using HolderAndInode = std::pair<SessionId, InodeId>;
  // The state of the running recalls of one inode.
  struct Recalling {
    explicit Recalling(EventLoop& loop) : few_left(loop) {}
    size_t holders = 0;
    // A holder is flushing writes. Nobody gets a new lease, since the data that it cached would change.
    bool written = false;
    WaitList few_left;
  };
  Task<Result<TxnId>> Acquire(CallInfo info, const pb::AcquireLeaseRequest& request,
                              pb::AcquireLeaseResponse& response);
  Task<Result<TxnId>> Delay(CallInfo info, const pb::DelayRecallRequest& request, pb::DelayRecallResponse& response);
  Task<Result<TxnId>> List(CallInfo info, const pb::ListLeasesRequest& request, pb::ListLeasesResponse& response);
  // Grants as many of the request's ranges as are free, and returns their number. Returns 0 if the caller should take
  // the whole file. `*shared` says that an earlier attempt has met another writer.
  Result<uint32_t> GrantRanges(View& view, const pb::AcquireLeaseRequest& request, bool* shared);
  bool HasOtherWriter(SessionId session, InodeId file);
  // Makes the holders of range leases flush, except `spared`, and restarts the operation if there were any.
  Status PauseWriters(View& view, SessionId waiting, InodeId file, SessionId spared = {});
  void Changed(const RecordChange& change) override;
  void SessionEnded(SessionId session);
  void Orphaned(InodeId id, bool keeps_none);
  bool Takes(SessionId session) const;
  bool IsMount(SessionId session) const;
  bool IsBeingFlushed(InodeId id) const;
  bool Closed(InodeId id, SessionId session);
  // These restart the operation after a wait, and so always fail. AwaitOpening waits for whatever keeps the session
  // from getting a lease, and AwaitAnswer for the end of a recall.
  Status AwaitOpening(View& view, SessionId session, InodeId id);
  Status AwaitAnswer(View& view, HolderAndInode lease);
  Task<Status> WaitIn(std::function<WaitList*()> find);
  Task<Status> AwaitTurn(LeaseQueue::PlacePtr place);
  Duration TimeToRestart() const;
  // Upgrades the session's lease to exclusive, if no other client holds one or has just competed for the inode. Returns
  // whether it did.
  bool TakeAlone(SessionId session, InodeId id);
  // Records that clients compete for the inode. `changer` is the only client that changes it, or none if several do.
  void NoteShared(InodeId id, SessionId changer);
  std::vector<Wanted> ConflictsOf(SessionId session, InodeId id, LeaseMode leave, uint64_t keep_below);
  LeaseMode AsTold(SessionId session, InodeId id, LeaseMode held);
  // Asks the client whether it still uses the file. Fails with kTextBusy if so, and otherwise forgets the use.
  Task<Status> AskUser(InodeId id, FileUse use, FileUsers::User user, ErrorCode refusal);
  Status NeedRecall(View& view, SessionId waiting, std::vector<Wanted> wanted);
  std::vector<Wanted> Queued(View& view, SessionId waiting, std::vector<Wanted> wanted);
  Task<Status> Recall(std::vector<Wanted> wanted);
  Status Resize(View& view, SessionId session, InodeId id, std::optional<uint64_t> truncates_to);
  Task<Status> RecallForTruncation(InodeId id, Truncation truncation, std::vector<Wanted> wanted);
  Task<Status> RecallForWrite(SessionId session, InodeId id, bool merges, std::vector<Wanted> wanted);
  bool IsSpared(const Wanted& wanted) const;
  // Wakes those who wait for the recall of this lease, if any, so that they check IsSpared again.
  void WakeWaiters(HolderAndInode lease);
  Task<void> AwaitHolders(std::vector<Wanted> wanted);
  Status WaitIfCrowdIsAsked(View& view, InodeId id);
  void EndAsking(HolderAndInode lease);
  void AskFor(const std::vector<Wanted>& wanted);
  Task<void> Ask(SessionId session, std::vector<Wanted> wanted);
  // Sends `request` until the client answers, and passes the answer to `hear`, with the session's connection count at
  // the sending. Evicts the session if its process has exited, or at `until` (on the clock Sessions::Running), which
  // the caller may move meanwhile.
  Task<void> CallHolder(SessionId session, const pb::RecallLeasesRequest& request, const SteadyTime& until,
                        std::function<void(const pb::RecallLeasesResponse&, uint64_t)> hear);
  void EndNamesTerm(SessionId session, const std::vector<Wanted>& wanted);
  void Grant(SessionId session, InodeId id, LeaseMode mode);
  bool Holds(const Wanted& wanted) const;
  uint64_t MarkOf(SessionId session, uint64_t small) const;
  LeaseMode InForce(SessionId session, InodeId id) const;
  bool MaySuspendNames(InodeId directory);
  Contention* FindContention(InodeId directory);
  Contention ContentionOf(InodeId directory);
  void SetContention(InodeId directory, Contention contention);
  void HearAnswer(const std::vector<Wanted>& wanted, const pb::RecallLeasesResponse& answer, uint64_t connections);
  void Returned(const Wanted& lease, bool kept, uint64_t connections);
  void Shrink();

  Sessions& sessions_;
  HandIn& hand_in_;
  ChunkHooks* chunks_ = nullptr;
  LeaseTable table_;
  LeaseQueue queue_;
  RangeTable ranges_;
  std::function<void(SessionId, InodeId, LeaseMode)> on_returned_;
  // When a name change last conflicted with other clients' leases, per directory. Indexed by inode modulo the size, so
  // directories share entries.
  std::array<SteadyTime, 1021> names_changed_{};
  // The directories that were last changed while several clients had leases. Indexed by inode modulo the size; a new
  // directory displaces the one in its place.
  std::array<std::pair<InodeId, Contention>, 1021> contentions_{};
  std::map<HolderAndInode, WaitList> asked_;  // running recalls, and the tasks that wait for each
  std::unordered_map<InodeId, Recalling> recalling_;
  // Directory leases that were downgraded after kNamesTerm, but whose holders have not answered the recall yet.
  std::set<std::pair<SessionId, InodeId>> overdue_;
  std::set<HolderAndInode> claimed_;  // exclusive leases from Reclaim that no request has confirmed since
  // The sessions for which IsWatchValid is true. The value says whether they may have any unsent changes.
  std::map<SessionId, bool> watched_;
  // Writes that are waiting for other clients' leases to be recalled, and those among them that are merges.
  std::multiset<HolderAndInode> writing_, merging_;
  std::multimap<HolderAndInode, Truncation> truncating_;  // the truncations that are waiting for such recalls
  std::set<HolderAndInode> delayed_;                      // the running recalls whose holders have sent DELAY_RECALL
  std::unordered_map<InodeId, Sharing> shared_;
  size_t prune_shared_at_ = 0;
  // The sessions whose connection has closed, as when a process exits, and when it closed. Erased when they reconnect.
  std::unordered_map<SessionId, SteadyTime> left_;
  // When a session in `left_` last reconnected. This time and those in `left_` are on the clock Sessions::Running.
  SteadyTime last_return_{};
  // Set to false by the destructor, for connection callbacks that run later.
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  bool stopping_ = false;
  Counter& recalls_;
  Counter& evictions_;
  Gauge& leases_gauge_;
};

}  // namespace shoal::meta

// Leases: what sessions may cache, and how they are asked to give it up.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <unordered_map>
#include <utility>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/metrics.h"
#include "common/base/result.h"
#include "metaserver/sessions/lease_table.h"
#include "metaserver/sessions/small_changes.h"
#include "metaserver/txn/applier.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/view.h"

namespace shoal::pb {
class AcquireLeaseRequest;
class AcquireLeaseResponse;
class ListLeasesRequest;
class ListLeasesResponse;
class OpenSessionRequest;
class RecallLeasesResponse;
}  // namespace shoal::pb

namespace shoal::meta {

class HandIn;
class Sessions;
struct CallInfo;
struct Session;

// A session that holds a shared lease on an inode may cache its attributes, a file's data and a directory's names; with
// an exclusive one it may gather writes to a file, and answer by itself for what it does to attributes and names, too.
// Leases come with answers, and stay until they are recalled or the session ends. Whatever would make something untrue
// that others have cached waits until they have given it up: an operation names the inodes that it tells of (Tell) and
// those that it changes (Change), and starts again when the holders have answered. Nobody waits on the namespace
// thread, and what a holder does to give up a lease (write, allocate, commit) waits for no lease.
//
// An exclusive lease on a directory lets its holder make and remove names before they are told (Caller.early): only
// while it has heard of this metaserver for less than kNamesTerm. So a silent holder keeps others from reading the
// names no longer than that.
//
// An append lease is the exclusive one beside others that are suspended for appends (LeaseHolder::keeps_below). Its
// client takes it for a shared lease that lets it write behind the end of the file.
//
// A holder that does not answer within the session timeout loses its session; its writes are fenced like those of any
// dead client. In memory only: after a restart the sessions that come back in time tell what they hold; who comes later
// has lost it. Owner: Core; namespace thread.
class Leases final : public Component, public RecordWatcher, CoreContext {
 public:
  Leases(const CoreContext& context, Sessions& sessions, HandIn& hand_in);
  ~Leases() override;
  // Registers ACQUIRE_LEASE and LIST_LEASES.
  void Register() override;
  void Interrupt() override;
  // Called when a client has answered a recall, with the lease that it keeps.
  void OnReturned(std::function<void(SessionId, InodeId, LeaseMode)> callback) { on_returned_ = std::move(callback); }

  // ---- parts of operations: their errors are returned at once ----
  // The session is told of the inode as it is now. Who may know of something newer tells it first. Gives what the
  // session holds then: `want`, if nothing stands against it (with `insist` the others give up what does), or less.
  // `keep_below`, unless it is 0, is the file's size, and makes an append lease enough.
  Result<LeaseMode> Tell(View& view, SessionId session, InodeId id, LeaseMode want = LeaseMode::kShared,
                         bool insist = false, uint64_t keep_below = 0);
  // The same without waiting, for listings. Nothing: somebody may know of something newer, so say nothing of the inode.
  std::optional<LeaseMode> TellNow(SessionId session, InodeId id);
  // For those of which TellNow would say nothing: who may know of something newer tells it first.
  Status TellLater(View& view, SessionId session, const std::vector<InodeId>& ids);
  // Whether it has one that it was not asked to give up.
  LeaseMode Held(SessionId session, InodeId id) {
    return asked_.contains({session, id}) ? LeaseMode::kNone : table_.Held(session, id);
  }
  // The session reads names of a directory: who may have newer ones tells them first.
  Status ReadNames(View& view, SessionId session, InodeId directory);
  // Others wanted to know of it a short while ago: an exclusive lease would only go back and forth.
  bool IsSharedLately(InodeId id);
  // Which lease the session is offered on a directory that it changes. If others have only read there, the exclusive
  // one comes back as soon as recalling it costs them little.
  LeaseMode OfferToChanger(SessionId session, InodeId directory);
  // Changes for the session: all others have given up what they cached of the inodes.
  Status Change(View& view, SessionId session, const std::vector<InodeId>& ids);
  Status Change(View& view, SessionId session, const std::vector<InodeChange>& changes);  // may suspend instead
  Status Change(View& view, SessionId session, InodeId id) {
    return Alone(session) ? Status() : Change(view, session, std::vector<InodeId>{id});
  }
  // A change that matters only under the exclusive lease: shared ones are recalled, but not awaited.
  Status ChangeForOwner(View& view, InodeId id);
  // As Change, for a write. Two may have stored into mappings of a file under shared leases, and each writes that out
  // before it gives up its own: who comes second does not wait for the first, so they take turns. Unless it
  // `overwrites`, the holder of an append lease leaves the others their pages.
  Status Write(View& view, SessionId session, InodeId id, bool overwrites = true);
  // A change of attributes that takes effect at once. Other clients' caches are recalled, but not awaited.
  void ChangeFirst(View& view, SessionId session, InodeId id);
  // Comes before the session opens an executable file for writing, or truncates it (leases_running.cc).
  // Errors: kTextBusy if another client is executing the file.
  Status CheckNotRunning(View& view, SessionId session, InodeId id);
  // The session writes out what it gathered under a lease that it has lost, and nobody has changed the file since: it
  // holds the lease again, whether its client knows that or not, so that others wait until all is written.
  void Renew(SessionId session, InodeId id);
  // Whether that needs looking at all: only one session holds leases, or none.
  bool Alone(SessionId session) const {
    return table_.sessions() == 0 || (table_.sessions() == 1 && table_.CountOf(session) > 0);
  }
  // Whether the leases on the file leave it possible that the session is writing it. A session that is not back after a
  // restart has no lease here, though its client may count on one.
  bool MayBeWriting(SessionId session, InodeId id) {
    return table_.Held(session, id) != LeaseMode::kShared && !table_.HasOtherHolder(session, id);
  }
  size_t CountOf(SessionId session) const { return table_.CountOf(session); }
  uint64_t steps() const { return table_.steps(); }

  // ---- for snapshots ----
  // Whether it may have changed the inode without telling yet, even if its lease is being recalled.
  bool MayBuffer(SessionId session, InodeId id) {
    return table_.Held(session, id) == LeaseMode::kExclusive || overdue_.contains({session, id});
  }
  // How many such inodes there are, at most.
  size_t CountBuffered(SessionId session) const;
  // All such inodes. IsWatchValid is true from now until the session gets another, or one of them may have moved.
  std::vector<InodeId> WatchBuffered(SessionId session);
  bool IsWatchValid(SessionId session) const { return watched_.contains(session); }
  void EndWatches() { watched_.clear(); }

  // ---- sessions ----
  // It is back after a restart of the metaserver: what it says that it holds counts, if nothing was changed yet.
  bool Reclaim(SessionId session, const pb::OpenSessionRequest& request);
  // Its side closed the connection a while ago, as when a process ends.
  bool HasExited(SessionId session) const;
  // It writes out all files that it has open and forgets their grants, even where it holds no lease.
  Task<Status> RecallOpen(SessionId session);
  // It is there (again).
  void Connected(SessionId session, Connection& connection);

 private:
  struct Wanted {
    SessionId session;
    InodeId inode;
    LeaseMode leave = LeaseMode::kNone;  // what it may keep
    bool directory = false;              // and keeps after kNamesTerm, whether it has answered or not
    uint64_t small = 0;                  // not 0: a suspension is enough; as in InodeChange
    std::string name{};
    uint64_t keep_below = 0;    // not 0: a suspension for appends is enough
    bool spares_write = false;  // the holder is not awaited while its write waits for recalls
  };
  // An inode on which nobody gets a new lease for a while (`until`; the greatest time: while old ones are recalled),
  // but the session that has waited longest for one.
  struct Closing {
    SteadyTime until{};
    SessionId first;
    size_t recalls = 0;  // that wait for its holders
  };
  // An inode whose exclusive lease was recalled lately.
  struct Sharing {
    SteadyTime since{};
    SessionId changer;  // who held the lease; none: another client changes the inode too
    SteadyTime changer_waits_until = SteadyTime::max();
  };
  using HolderAndInode = std::pair<SessionId, InodeId>;
  // The recalls of one inode that are under way.
  struct Recalling {
    explicit Recalling(EventLoop& loop) : few_left(loop) {}
    size_t holders = 0;
    bool written = false;  // by one of them, so nobody gets a new lease: its bytes would change under it
    WaitList few_left;
  };
  Task<Result<TxnId>> Acquire(CallInfo info, const pb::AcquireLeaseRequest& request,
                              pb::AcquireLeaseResponse& response);
  Task<Result<TxnId>> List(CallInfo info, const pb::ListLeasesRequest& request, pb::ListLeasesResponse& response);
  void Changed(const RecordChange& change) override;
  void SessionEnded(SessionId session);
  bool Takes(SessionId session) const;
  bool IsPaused(SessionId session) const;
  bool Closed(InodeId id, SessionId session);
  // Makes a shared lease the exclusive one, if nobody else has one or wanted to know of the inode lately.
  bool TakeAlone(SessionId session, InodeId id);
  // `changer`: as in Sharing.
  void NoteShared(InodeId id, SessionId changer);
  std::vector<Wanted> ConflictsOf(SessionId session, InodeId id, LeaseMode leave, uint64_t keep_below);
  LeaseMode AsTold(SessionId session, InodeId id, LeaseMode held);
  Task<Status> AskRunners(SessionId writer, InodeId id);
  Status NeedRecall(View& view, SessionId waiting, std::vector<Wanted> wanted);
  Task<Status> Recall(SessionId waiting, std::vector<Wanted> wanted);
  Task<Status> RecallForWrite(SessionId session, InodeId id, std::vector<Wanted> wanted);
  Task<void> AwaitHolders(SessionId waiting, std::vector<Wanted> wanted);
  Status WaitIfCrowdIsAsked(View& view, InodeId id);
  Task<Status> AwaitFewAsked(InodeId id);
  void EndAsking(HolderAndInode lease);
  void AskFor(const std::vector<Wanted>& wanted);
  Task<void> Ask(SessionId session, std::vector<Wanted> wanted);
  void EndNamesTerm(SessionId session, const std::vector<Wanted>& wanted);
  void Grant(SessionId session, InodeId id, LeaseMode mode);
  bool Holds(const Wanted& wanted) const;
  uint64_t MarkOf(SessionId session, uint64_t small) const;
  LeaseMode InForce(SessionId session, InodeId id) const;
  bool MaySuspendNames(InodeId directory);
  void HearAnswer(const std::vector<Wanted>& wanted, const pb::RecallLeasesResponse& answer, uint64_t connections);
  void Returned(const Wanted& lease, bool kept, uint64_t connections);
  void Shrink();

  Sessions& sessions_;
  HandIn& hand_in_;
  LeaseTable table_;
  std::function<void(SessionId, InodeId, LeaseMode)> on_returned_;
  std::array<SteadyTime, 1021> names_changed_{};  // when directories last had to be recalled; they share places
  std::map<HolderAndInode, WaitList> asked_;      // recalls under way, and who waits for each
  std::unordered_map<InodeId, Recalling> recalling_;
  std::set<std::pair<SessionId, InodeId>> overdue_;       // those of them that kNamesTerm has ended
  std::map<SessionId, bool> watched_;                     // whether it may buffer anything at all
  std::multiset<std::pair<SessionId, InodeId>> writing_;  // writes that wait for recalls
  std::unordered_map<InodeId, Closing> closed_;
  // Who asked in vain first, as others came before: two that ask all the time would keep it out for ever.
  std::unordered_map<InodeId, SessionId> refused_;
  std::unordered_map<InodeId, Sharing> shared_;
  size_t prune_shared_at_ = 0;
  // Sessions whose connection was closed by their side, as when a process ends, since when; until they are back.
  std::unordered_map<SessionId, SteadyTime> left_;
  SteadyTime last_return_{};                                    // of one of those; both by Sessions::Running
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);  // false once this is gone: for callbacks of connections
  bool stopping_ = false;
  Counter& recalls_;
  Counter& evictions_;
  Gauge& leases_gauge_;
};

}  // namespace shoal::meta

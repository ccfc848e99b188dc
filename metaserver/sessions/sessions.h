// Sessions: creates and ends client sessions, and keeps deleted files for as long as a session has them open.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/proto/meta.pb.h"
#include "common/rpc/rpc.h"
#include "metaserver/events/kinds.h"
#include "metaserver/sessions/known_files.h"
#include "metaserver/sessions/open_recalls.h"
#include "metaserver/txn/applier.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/session_table.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// Manages the lifetime of all client sessions. A session survives a metaserver restart (SessionRecord). Its list of
// open files does not, so the client reports them again when it reconnects.
//
// A session expires if its client is silent for the session timeout, and loses its leases and permissions to
// write chunks; see AbsentClients for its locks and open files. Its id is remembered as "lapsed", because writes from
// that client may still be in flight. Time during which this thread was stalled does not count towards the timeout.
// After a restart, the timeout of the clients that are still absent starts over whenever another client reconnects.
// Owner: Core; namespace thread.
class Sessions final : public Component, public RecordWatcher, CoreContext {
 public:
  Sessions(const CoreContext& context, SessionTable& table);
  ~Sessions() override;
  void Register() override;
  // Loads the stored sessions and the orphans (deleted files that were still open), and starts the timer that expires
  // sessions.
  Task<Status> Load();
  void Interrupt() override;
  // Registers a callback that runs as soon as an ending session has been removed from memory, which is before its end
  // is durable.
  void OnGone(std::function<void(SessionId)> callback) { on_gone_.push_back(std::move(callback)); }
  // Sets a callback that runs at the same moment, while the session's files still count as open.
  void OnLeaving(std::function<void(const Session&)> callback) { on_leaving_ = std::move(callback); }
  // Registers a callback that Load runs for each session that has survived a metaserver restart. All other components
  // have started by then.
  void OnLoaded(std::function<void(SessionId)> callback) { on_loaded_.push_back(std::move(callback)); }
  // Registers a callback that runs when a session's client reconnects for the first time since the metaserver started.
  void OnBack(std::function<void(SessionId)> callback) { on_back_.push_back(std::move(callback)); }
  // Registers a callback that runs once a session's end is durable. From then on, other clients may be given the
  // session's locks and leases.
  void OnEnded(std::function<void(SessionId)> callback) { on_ended_.push_back(std::move(callback)); }
  // Sets the callback that is awaited before a client loses its cache leases without having returned them. That happens
  // when its session expires or is evicted, and when it does not reconnect in time after a metaserver restart.
  void OnLapsing(std::function<Task<void>(SessionId)> callback) { on_lapsing_ = std::move(callback); }
  // Registers a callback that runs when a session no longer has a file open for writing. It also runs on the session's
  // last close of any file.
  void OnClosed(std::function<void(SessionId, InodeId)> callback) { on_closed_.push_back(std::move(callback)); }
  // Called periodically, to update gauges.
  void OnTick(std::function<void()> callback) { on_tick_ = std::move(callback); }

  // Returns the live session with this id, or null.
  Session* Find(SessionId id) const { return table_.Find(id); }
  Session* FindClient(const std::string& client_uuid);
  Status CheckGeneration(const pb::Caller& caller) const { return table_.CheckGeneration(caller); }
  // Returns true if the session expired or was evicted, so that writes from its client may still be in flight. A
  // session that its client closed has no such writes, and gives false.
  bool Lapsed(SessionId id) const { return lapsed_.contains(id); }
  // Returns true if the session's client has not reconnected since the metaserver restarted, or reconnected so late
  // that its cache leases may have gone to other clients.
  bool IsLate(SessionId id) const {
    const Session* session = Find(id);
    return session && (!session->resumed || session->was_late);
  }
  bool AreAllBack() const { return unresumed_ == 0; }
  const SessionTable::Map& all() const { return table_.all(); }
  // Returns the period over which clients should spread their attempts to reconnect. It grows with the number of
  // sessions.
  std::chrono::milliseconds ReconnectJitter() const;
  // Returns the time on a clock that stops while this thread is stalled. Use it for clients' timeouts, since the
  // metaserver can't receive their messages during a stall.
  SteadyTime Running() const;

  // Creates a session, stores its id in `*id`, and returns once the session is durable. `brief_trust` says that the
  // client stops using its caches after a few seconds without a reply from the metaserver.
  Task<Result<TxnId>> Create(const pb::OpenSessionRequest& request, uint32_t client_key, bool brief_trust,
                             SessionId* id);
  // Notes that the session's client has reconnected.
  void Resume(Session& session);
  // Durably saves `leases_void`, `brief_trust` and `hand_in_failed_txn` of these sessions in their SessionRecords. A
  // failure is only logged.
  Task<void> KeepFlags(std::vector<SessionId> ids);
  // Ends the session, and returns once that is durable. `lapsed` means that the client did not close the session
  // itself. Requires that the caller has set Session::ending.
  Task<Result<TxnId>> End(SessionId id, bool lapsed, std::string why);

  // Returns true if a session has the inode open. After a metaserver restart, returns true for every inode until all
  // clients have reconnected or expired, and have replayed any changes that the metaserver lost.
  bool MayBeOpen(InodeId inode) const;
  bool IsOpen(SessionId session, InodeId inode) const;
  // Returns true if session `id` is live and no other session has reported the file as open. Returns false while any
  // client has yet to reconnect after a metaserver restart.
  bool IsOnlyUser(SessionId id, InodeId inode) const {
    const Session* session = Find(id);
    return session && AreAllBack() && !table_.IsOpenElsewhere(*session, inode);
  }
  // Records that the session's client may be writing or executing a file that it has open. See SessionTable.
  void AddUse(SessionId session, InodeId inode, FileUse use, uint32_t open_id = 0) {
    table_.AddUse(session, inode, use, open_id);
  }
  FileUsers& users() { return table_.users(); }
  // Counts one more open of the inode by the session. `access`, if nonzero, holds the permission bits granted to this
  // open, which CheckOpened consults later.
  void AddOpen(SessionId session, InodeId inode, uint32_t access = 0) { table_.AddOpen(session, inode, access); }
  uint32_t Permitted(SessionId session, InodeId inode) const;
  // Counts a file that a client reports as already open when it connects. This metaserver has not checked the
  // permissions of that open.
  void AddClaimedOpen(SessionId session, InodeId inode);
  // Returns true if the session's client reported the file as already open when it connected (AddClaimedOpen), and its
  // key lets it act as any user except root. Such a client could open the file as any of those users, so CheckOpened
  // allows whatever access one of them would have.
  bool ClaimsAsAnyUser(SessionId session, InodeId inode) const;
  // Checks that the caller may access the file as `wanted`. A caller whose session has the file open passes; any other
  // needs the file permission now.
  //
  // The rule is stricter for a "squashed" caller, whose user is set by its client key. Its open counts only for the
  // access that this metaserver granted, and a restart forgets that. The caller then needs the permission again, unless
  // it is the file's owner, who could grant it anyway, or ClaimsAsAnyUser applies.
  Status CheckOpened(const pb::Caller& caller, InodeId id, const pb::InodeRecord& inode, uint32_t wanted) const;
  // Checks that the caller may read or write the file, by the rules of the overload above. Either access is enough.
  Status CheckOpened(const pb::Caller& caller, InodeId id, const pb::InodeRecord& inode) const;
  // Returns the number of orphans: inodes that lost their last name while open. Each is deleted after its last close.
  size_t orphans() const { return orphans_.size(); }
  // Closes `count` of the session's opens of the inode. If that was the last open of a file that has no name left,
  // starts deleting the file.
  void Release(Session& session, InodeId inode, uint32_t count = 1);
  // Records that the session's kernel may know the inode. Does nothing unless its client is a mount.
  void AddKnown(SessionId session, InodeId inode);
  // Ends that record. Starts deleting the file if it has no name left, and nobody else holds it.
  void Disown(SessionId session, InodeId inode);
  OpenRecalls& recalls() { return recalls_; }
  KnownFiles& known() { return known_; }
  const KnownFiles& known() const { return known_; }
  // Runs the OnClosed callbacks. Call when the session no longer has the file open for writing, though it may still
  // read it.
  void EndWriting(SessionId session, InodeId inode) const {
    for (const auto& closed : on_closed_) closed(session, inode);
  }
  // Forcibly ends a session, such as one that blocks other clients. Closes its connection at once, so that its client
  // notices, and ends the session in the background.
  void Evict(SessionId id, const std::string& why);
  // Invalidates the cache leases of the clients that have not reconnected since the metaserver restarted, so that
  // others may change those inodes. Saves this durably before it returns, so that the leases also stay invalid after
  // another restart.
  Task<void> VoidLeases();
  // Awaits the OnLapsing callback for each session whose client did not reconnect in time after a metaserver restart.
  // Await this before serving other clients.
  Task<void> GiveUpAbsent();
  // Starts deleting the files that have no name left and that no session can have open any more.
  void CheckOrphans();

 private:
  Task<Status> LoadSessions();
  Task<Status> LoadOrphans();
  Session* Add(SessionId id, const pb::SessionRecord& record);
  void Note(EventKind kind, SessionId id, const std::string& client, const std::string& what);
  void Changed(const RecordChange& change) override;
  void Remove(SessionId id);
  void ReapIfUnused(InodeId inode);
  Task<void> ReapOrphans(std::vector<InodeId> orphans);
  Task<void> ReapOrphan(InodeId inode);
  Task<void> EndExpired(SessionId id, std::string why);
  Duration TickPause() const;
  Duration Stall(SteadyTime now) const;
  void Tick();

  SessionTable& table_;
  KnownFiles known_;
  OpenRecalls recalls_;
  std::vector<std::function<void(SessionId)>> on_gone_, on_loaded_, on_back_, on_ended_;
  std::function<Task<void>(SessionId)> on_lapsing_;
  std::function<void(const Session&)> on_leaving_;
  std::function<void()> on_tick_;
  std::vector<std::function<void(SessionId, InodeId)>> on_closed_;
  std::unordered_set<SessionId> lapsed_;
  std::unordered_set<InodeId> orphans_;
  std::unordered_multimap<std::string, SessionId> by_client_;
  size_t unresumed_ = 0;
  SteadyTime last_back_{};  // when a client last reconnected for the first time since the metaserver started
  SteadyTime ticked_{};
  Duration stalled_{};  // total time for which this thread was stalled, up to the last Tick
  std::unique_ptr<EventLoop::Timer> timer_;
  Gauge& sessions_gauge_;
  Gauge& orphans_gauge_;
  Gauge& unsynced_gauge_;
  Gauge& unsynced_bytes_gauge_;
};

}  // namespace shoal::meta

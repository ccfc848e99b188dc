// Sessions: how long the metaserver knows a client, and keeps the files that it has open.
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
#include "metaserver/txn/applier.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/session_table.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// All sessions. A session is persistent (SessionRecord); its opens are told again by the client when it resumes.
// Without a sign of life for the session timeout it ends: its opens, locks and grants go, and it is remembered as
// lapsed: writes of it may still be on their way. Time in which this thread was stalled does not count, and after a
// restart the timeout begins when the last other session has resumed. Owner: Core; namespace thread.
class Sessions final : public Component, public RecordWatcher, CoreContext {
 public:
  Sessions(const CoreContext& context, SessionTable& table);
  ~Sessions() override;
  void Register() override;
  // Reads the sessions and orphans of before the restart, starts the expiry timer.
  Task<Status> Load();
  void Interrupt() override { timer_.reset(); }
  // Called at the instant when a session has left the table.
  void OnGone(std::function<void(SessionId)> callback) { on_gone_.push_back(std::move(callback)); }
  // Called by Load for each session from before the start. All other components have started by then.
  void OnLoaded(std::function<void(SessionId)> callback) { on_loaded_.push_back(std::move(callback)); }
  // Called when one from before the start has resumed.
  void OnBack(std::function<void(SessionId)> callback) { on_back_.push_back(std::move(callback)); }
  // Called when that is durable: others may have what was the session's.
  void OnEnded(std::function<void(SessionId)> callback) { on_ended_.push_back(std::move(callback)); }
  // Awaited before a session's leases end without a word: when it lapses, or is not back in time after a restart.
  void OnLapsing(std::function<Task<void>(SessionId)> callback) { on_lapsing_ = std::move(callback); }
  // Called when one no longer has a file open for writing, at the latest with its last close.
  void OnClosed(std::function<void(SessionId, InodeId)> callback) { on_closed_.push_back(std::move(callback)); }
  // Called periodically, to update gauges.
  void OnTick(std::function<void()> callback) { on_tick_ = std::move(callback); }

  // A live session or null.
  Session* Find(SessionId id) const { return table_.Find(id); }
  Session* FindClient(const std::string& client_uuid);
  Status CheckGeneration(const pb::Caller& caller) const { return table_.CheckGeneration(caller); }
  // It ended without a word. One that its client closed had nothing left on its way.
  bool Lapsed(SessionId id) const { return lapsed_.contains(id); }
  // Its client was not heard of since a restart, or only after others might have its leases.
  bool IsLate(SessionId id) const {
    const Session* session = Find(id);
    return session && (!session->resumed || session->was_late);
  }
  bool AreAllBack() const { return unresumed_ == 0; }
  const SessionTable::Map& all() const { return table_.all(); }
  // Over so much time clients spread their attempts to reconnect.
  std::chrono::milliseconds ReconnectJitter() const;
  // A clock for judging clients: it stands still while this thread is stalled, and could not hear them.
  SteadyTime Running() const;

  // Durable when it returns. `brief_trust`: as in the SessionRecord.
  Task<Result<TxnId>> Create(const pb::OpenSessionRequest& request, uint32_t client_key, bool brief_trust,
                             SessionId* id);
  // Its client is back.
  void Resume(Session& session);
  // Makes their records say what is known here.
  Task<void> KeepFlags(std::vector<SessionId> ids);
  // Who calls it has set Session::ending. Durable when it returns.
  Task<Result<TxnId>> End(SessionId id, bool lapsed, std::string why);

  // Any session has it open, or may have (one that has not resumed yet after a restart).
  bool MayBeOpen(InodeId inode) const;
  bool IsOpen(SessionId session, InodeId inode) const;
  // It is certain that no other session has the file open, as far as they have reported their opens.
  bool IsOnlyUser(SessionId id, InodeId inode) const {
    const Session* session = Find(id);
    return session && AreAllBack() && !table_.IsOpenElsewhere(*session, inode);
  }
  // As those of SessionTable.
  void SetRunning(SessionId session, InodeId inode, bool running) { table_.SetRunning(session, inode, running); }
  std::vector<SessionId> OtherRunners(SessionId session, InodeId inode) const {
    return table_.OtherRunners(session, inode);
  }
  // `access`: as was permitted, where that has to be known (Session::permitted).
  void AddOpen(SessionId session, InodeId inode, uint32_t access = 0) { table_.AddOpen(session, inode, access); }
  uint32_t Permitted(SessionId session, InodeId inode) const;
  // Counts an open that a client reports with its session, and that this metaserver has not permitted itself.
  void AddClaimedOpen(SessionId session, InodeId inode);
  // Whether the session has such an open, and a key that squashes only root. Its client could open the file as any
  // other user, so the claim is believed as far as one of those has the permission.
  bool ClaimsAsAnyUser(SessionId session, InodeId inode) const;
  // Whether the caller may go on with what it has opened; others need the permission now. What a user of a client key
  // has opened is only what this metaserver has permitted. After a restart that is forgotten: then he needs the
  // permission again, or must be the owner, who could give it to himself; but see ClaimsAsAnyUser.
  Status CheckOpened(const pb::Caller& caller, InodeId id, const pb::InodeRecord& inode, uint32_t wanted) const;
  // The same for any access.
  Status CheckOpened(const pb::Caller& caller, InodeId id, const pb::InodeRecord& inode) const;
  // Inodes that lost their last name while open: each is reaped after its last close.
  size_t orphans() const { return orphans_.size(); }
  // The number of opens ended. Schedules reaping of an orphan whose last open it was.
  void Release(Session& session, InodeId inode, uint32_t count = 1);
  // The session has closed the file for writing, though it may still read it.
  void EndWriting(SessionId session, InodeId inode) const {
    for (const auto& closed : on_closed_) closed(session, inode);
  }
  // Ends a session that stands in the way of others. Its connection is closed at once, so that its client notices.
  void Evict(SessionId id, const std::string& why);
  // From now on others may change what those sessions have leases on that are not back after a restart: these count no
  // more, after the next restart neither. That is durable when it returns.
  Task<void> VoidLeases();
  // Runs the callback of OnLapsing for those sessions. To be awaited before other clients are served.
  Task<void> GiveUpAbsent();
  // Reaps what nobody can have open any more.
  void CheckOrphans();

 private:
  Task<Status> LoadSessions();
  Task<Status> LoadOrphans();
  Session* Add(SessionId id, const pb::SessionRecord& record);
  void Note(EventKind kind, SessionId id, const std::string& client, const std::string& what);
  void Changed(const RecordChange& change) override;
  void Remove(SessionId id);
  Task<void> ReapOrphans(std::vector<InodeId> orphans);
  Task<void> ReapOrphan(InodeId inode);
  Task<void> EndExpired(SessionId id, std::string why);
  Duration TickPause() const;
  Duration Stall(SteadyTime now) const;
  void Tick();

  SessionTable& table_;
  std::vector<std::function<void(SessionId)>> on_gone_, on_loaded_, on_back_, on_ended_;
  std::function<Task<void>(SessionId)> on_lapsing_;
  std::function<void()> on_tick_;
  std::vector<std::function<void(SessionId, InodeId)>> on_closed_;
  std::unordered_set<SessionId> lapsed_;
  std::unordered_set<InodeId> orphans_;
  std::unordered_multimap<std::string, SessionId> by_client_;
  size_t unresumed_ = 0;
  SteadyTime last_back_{};  // when one from before the start last resumed
  SteadyTime ticked_{};
  Duration stalled_{};  // in all, until the last tick
  std::unique_ptr<EventLoop::Timer> timer_;
  Gauge& sessions_gauge_;
  Gauge& orphans_gauge_;
  Gauge& unsynced_gauge_;
  Gauge& unsynced_bytes_gauge_;
};

}  // namespace shoal::meta

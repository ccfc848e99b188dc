// Sessions: clients that the metaserver knows, what they have open, and their remembered answers.
#pragma once

#include <functional>
#include <map>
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
#include "metaserver/txn/call_info.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// One slot of a session in memory: its last answer, or the execution under way.
struct SlotState {
  uint64_t sequence = 0;  // of the last request that was begun
  bool known = false;     // false: its SlotRecord has not been read since the start
  bool running = false;
  bool answered = false;  // `response` is the answer to `sequence`
  std::string response;
  InodeId opened;  // read from the store: what the answer says was opened
  TxnId txn;
  std::unique_ptr<WaitList> joined;  // retries that wait for the first execution
};

// Numbers of inodes that a client may give to those that it makes: what is left of what was reserved for it last, and
// before that. A plain value.
class ReservedInodes {
 public:
  struct Range {
    uint64_t next = 0;
    uint64_t end = 0;
    bool Contains(InodeId id) const { return id.value >= next && id.value < end; }
  };
  void Add(uint64_t first, uint64_t count) {
    before_ = last_;
    last_ = {first, first + count};
  }
  bool Contains(InodeId id) const { return last_.Contains(id) || before_.Contains(id); }
  // This one, and those below it, can't be used again.
  void Use(InodeId id) {
    for (Range* range : {&before_, &last_}) {
      if (range->Contains(id)) range->next = id.value + 1;
    }
  }

 private:
  Range before_, last_;
};

// One client's session.
struct Session {
  SessionId id;
  std::string client_uuid;
  std::string name;
  std::vector<std::string> former_names;  // by which chunkservers may still know it
  std::string host;
  std::weak_ptr<Connection> connection;
  int64_t opened_ns = 0;
  SteadyTime last_seen;
  // It is not ended against its will before that: so long its client may grant locks by itself.
  SteadyTime ends_after{};
  std::vector<pb::LockOwnerState> lost_locks;  // that it could not reclaim, until its client has heard of it
  bool remote = false;                         // its client is on another machine
  bool ending = false;
  bool resumed = true;    // false: known from before a restart, and not heard of since
  bool was_late = false;  // it resumed when others might have its leases: what it sent before may still arrive
  bool takes_leases = false;
  bool leases_void = false;  // as its SessionRecord says
  bool brief_trust = false;  // the same
  std::unordered_map<InodeId, uint32_t> opens;
  std::vector<SlotState> slots;
  uint64_t early_done = 0;  // the last early request that was executed since the start (Turns)
  ReservedInodes inodes;
  uint64_t hand_in_failed = 0;  // HandIn
  std::string hand_in_error;    // of the last one
  // With a client key (common/rpc/client_key.h):
  uint32_t client_key = 0;                          // its serial number; 0: the cluster's key
  std::shared_ptr<const pb::ClientRights> rights;   // null before it is resumed
  std::unordered_map<InodeId, uint32_t> permitted;  // how it may use what it has opened since the start (permission.h)
  std::vector<uint64_t> keys;                       // KeyIds of what the client has: this one, or the cluster's
};

// What the client calls itself from now on; "": as before.
void SetName(Session& session, const std::string& name);
// The answer to who asks in a session that is not there, or ends.
std::unexpected<Error> NoSession();

// All sessions. A session is persistent (SessionRecord); its opens are told again by the client when it resumes.
// Without a sign of life for the session timeout it ends: its opens, locks and grants go, and it is remembered as
// lapsed: writes of it may still be on their way. Owner: MetaServer; namespace thread.
class Sessions {
 public:
  explicit Sessions(MetaContext& context);
  ~Sessions();
  // Registers OPEN_SESSION, KEEP_ALIVE, CLOSE_SESSION, RELEASE.
  void Register();
  // Reads the sessions and orphans of before the restart, starts the expiry timer.
  Task<Status> Start();
  void Stop();

  // A live session or null.
  Session* Find(SessionId id);
  // It ended without a word. One that its client closed had nothing left on its way.
  bool Lapsed(SessionId id) const { return lapsed_.contains(id); }
  // Its client was not heard of since a restart, or only after others might have its leases.
  bool IsLate(SessionId id) const {
    auto it = sessions_.find(id);
    return it != sessions_.end() && (!it->second->resumed || it->second->was_late);
  }
  const std::unordered_map<SessionId, std::unique_ptr<Session>>& all() const { return sessions_; }

  // Any session has it open, or may have (one that has not resumed yet after a restart).
  bool MayBeOpen(InodeId inode) const;
  bool IsOpen(SessionId session, InodeId inode) const;
  // `access`: as was permitted, where that has to be known (Session::permitted).
  void AddOpen(SessionId session, InodeId inode, uint32_t access = 0);
  uint32_t Permitted(SessionId session, InodeId inode) const;
  // Whether the caller may go on with what it has opened; others need the permission now. What a user of a client key
  // has opened is only what this metaserver has permitted. After a restart that is forgotten: then he needs the
  // permission again, or must be the owner, who could give it to himself.
  Status CheckOpened(const pb::Caller& caller, InodeId id, const pb::InodeRecord& inode, uint32_t wanted) const;
  // The same for any access.
  Status CheckOpened(const pb::Caller& caller, InodeId id, const pb::InodeRecord& inode) const;
  // An inode lost its last name while open: it is reaped after its last close.
  void AddOrphan(InodeId inode) { orphans_.insert(inode); }
  void NoOrphan(InodeId inode) { orphans_.erase(inode); }
  size_t orphans() const { return orphans_.size(); }
  // The number of opens ended. Schedules reaping of an orphan whose last open it was.
  void Release(Session& session, InodeId inode, uint32_t count = 1);
  // Ends a session that stands in the way of others. Its connection is closed at once, so that its client notices.
  void Evict(SessionId id, const std::string& why);
  // From now on others may change what those sessions have leases on that are not back after a restart: these count no
  // more, after the next restart neither. That is durable when it returns.
  Task<void> VoidLeases();
  // Reaps what nobody can have open any more.
  void CheckOrphans();

 private:
  Task<Result<TxnId>> OpenSession(CallInfo info, const pb::OpenSessionRequest& request,
                                  pb::OpenSessionResponse& response);
  Status TakePart(const std::shared_ptr<Connection>& connection, const pb::OpenSessionRequest& part);
  Task<Result<TxnId>> OpenWhole(CallInfo info, const pb::OpenSessionRequest& request,
                                pb::OpenSessionResponse& response);
  Task<Status> TellLostLocks(SessionId id, pb::OpenSessionResponse& response);
  Task<Result<TxnId>> KeepAlive(CallInfo info, const pb::KeepAliveRequest& request, pb::KeepAliveResponse& response);
  Task<Result<TxnId>> CloseSession(CallInfo info, const pb::CloseSessionRequest& request,
                                   pb::CloseSessionResponse& response);
  Task<Result<TxnId>> ReleaseInodes(CallInfo info, const pb::ReleaseRequest& request, pb::ReleaseResponse& response);
  Task<Status> LoadSessions();
  Task<Status> LoadOrphans();
  Session* Add(SessionId id, const pb::SessionRecord& record);
  Session* FindClient(const std::string& client_uuid);
  Task<Result<TxnId>> Create(const pb::OpenSessionRequest& request, uint32_t client_key, SessionId* id);
  void Note(EventKind kind, SessionId id, const std::string& client, const std::string& what);
  void Resume(Session& session);
  void CountTold(Session& session, const pb::OpenSessionRequest& request);
  Task<void> KeepFlags(std::vector<SessionId> ids);
  Task<Result<TxnId>> End(SessionId id, bool lapsed, std::string why);
  void Remove(SessionId id);
  Task<void> ReapOrphans(std::vector<InodeId> orphans);
  Task<void> ReapOrphan(InodeId inode);
  Task<void> EndExpired(SessionId id, std::string why);
  void Tick();

  MetaContext& context_;
  std::unordered_map<SessionId, std::unique_ptr<Session>> sessions_;
  std::unordered_set<SessionId> lapsed_;
  std::unordered_map<InodeId, uint32_t> open_counts_;  // over all sessions
  std::unordered_set<InodeId> orphans_;
  // What has come of an OPEN_SESSION that is too long for one message.
  struct Parts {
    pb::OpenSessionRequest lists;
    size_t bytes = 0;
  };
  std::map<std::weak_ptr<Connection>, Parts, std::owner_less<>> parts_;
  size_t unresumed_ = 0;
  std::unique_ptr<EventLoop::Timer> timer_;
  Gauge& sessions_gauge_;
  Gauge& orphans_gauge_;
  Gauge& unsynced_gauge_;
  Gauge& unsynced_bytes_gauge_;
};

}  // namespace shoal::meta

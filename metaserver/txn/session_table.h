// SessionTable: what is kept in memory of each client.
#pragma once

#include <memory>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/proto/meta.pb.h"
#include "common/rpc/rpc.h"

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
  uint64_t author = 0;  // a hash of its first kAuthorBytes, so the same in the client's next session
  std::string name;
  std::vector<std::string> former_names;  // by which chunkservers may still know it
  std::string host;
  std::weak_ptr<Connection> connection;
  uint64_t connections = 0;  // that it has had with this metaserver
  uint32_t generation = 0;   // of the process that has it now (OpenSessionRequest)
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
  bool knows_areas = false;
  bool knows_parts = false;
  bool knows_text_busy = false;
  bool knows_owners = false;
  bool must_not_buffer = false;  // see Mode::StopBuffering
  bool answers_early = false;    // it was told that it may
  bool unbuffered = false;       // it knows that space is short, and has written out what it had
  bool paused = false;           // it gets no exclusive lease, as a snapshot is being taken
  uint64_t grants = 0;           // given since the start
  bool claimed_opens = false;    // it has reconnected with open files, so its grants and leases may not all be known
  bool stray_grant = false;      // it got one for a closed file, which an older client keeps until it is paused
  bool leases_void = false;      // as its SessionRecord says
  bool brief_trust = false;      // the same
  std::unordered_map<InodeId, uint32_t> opens;
  std::vector<SlotState> slots;
  uint64_t early_done = 0;  // the last early request that was executed since the start (Turns)
  ReservedInodes inodes;
  uint64_t hand_in_failed = 0;      // HandIn
  uint64_t hand_in_failed_txn = 0;  // as in the record
  std::string hand_in_error;        // of the last one
  // With a client key (common/rpc/client_key.h):
  uint32_t client_key = 0;                          // its serial number; 0: the cluster's key
  std::shared_ptr<const pb::ClientRights> rights;   // null before it is resumed
  std::unordered_map<InodeId, uint32_t> permitted;  // how it may use what it has opened since the start (permission.h)
  std::vector<uint64_t> keys;                       // KeyIds of what the client has: this one, or the cluster's
};

// The answer to who asks in a session that is not there, or ends.
std::unexpected<Error> NoSession();

// The live sessions, and what they have open. Sessions (sessions/sessions.h) decides when one begins and ends. Owner:
// Core; namespace thread.
class SessionTable {
 public:
  using Map = std::unordered_map<SessionId, std::unique_ptr<Session>>;

  // A live session or null.
  Session* Find(SessionId id) const;
  // Errors: kUnavailable if another process has succeeded the one that asks.
  Status CheckGeneration(const pb::Caller& caller) const;
  const Map& all() const { return sessions_; }
  Session* Add(std::unique_ptr<Session> session);
  // Null: it is not there. Its opens count until they are removed.
  std::unique_ptr<Session> Take(SessionId id);

  bool IsOpen(InodeId inode) const { return open_counts_.contains(inode); }
  bool IsOpenElsewhere(const Session& session, InodeId inode) const;
  // Whether the session may be executing the file. That counts only while it has the file open.
  void SetRunning(SessionId session, InodeId inode, bool running);
  std::vector<SessionId> OtherRunners(SessionId session, InodeId inode) const;
  // `access`: as was permitted, where that has to be known (Session::permitted).
  void AddOpen(SessionId session, InodeId inode, uint32_t access = 0);
  // At most `count` opens end. True: they were the last ones of all sessions.
  bool RemoveOpens(Session& session, InodeId inode, uint32_t count);

 private:
  Map sessions_;
  std::unordered_map<InodeId, uint32_t> open_counts_;  // over all sessions
  std::set<std::pair<InodeId, SessionId>> running_;
};

}  // namespace shoal::meta

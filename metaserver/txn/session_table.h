// SessionTable: the metaserver's in-memory state for each client session.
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

// The in-memory state of one of a session's request slots. A slot holds the request in progress or the last response,
// so that a retried request executes only once.
struct SlotState {
  uint64_t sequence = 0;  // sequence number of the last request begun in this slot
  bool known = false;     // false until the slot's stored SlotRecord has been read since the metaserver started
  bool running = false;
  bool answered = false;  // `response` is the answer to `sequence`
  std::string response;
  // The inode that the request opened. Set only if the response was loaded from the store, so that the open can be
  // counted after a restart.
  InodeId opened;
  TxnId txn;
  std::unique_ptr<WaitList> joined;  // retries that wait for the first execution
};

// Inode numbers that the metaserver has reserved for one client, which assigns them to the inodes that it creates.
// Holds the unused rest of the last two reserved ranges.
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
  // Marks `id`, and the lower numbers in its range, as used.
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
  uint64_t author = 0;  // hash of the first kAuthorBytes of client_uuid; the same in the client's next session
  std::string name;
  std::vector<std::string> former_names;  // earlier values of `name`, by which chunkservers may still know the client
  std::string host;
  std::weak_ptr<Connection> connection;
  uint64_t connections = 0;  // how many connections the session has had to this metaserver
  uint32_t generation = 0;   // generation of the client process that now owns the session (OpenSessionRequest)
  int64_t opened_ns = 0;
  SteadyTime last_seen;
  // The metaserver does not forcibly end the session before this time, because until then the client may grant file
  // locks on its own.
  SteadyTime ends_after{};
  // Locks that the client failed to reclaim; kept until the client has been informed.
  std::vector<pb::LockOwnerState> lost_locks;
  bool remote = false;  // the client is not on the metaserver's machine
  bool ending = false;
  bool resumed = true;  // false if the session predates a metaserver restart and its client has not reconnected yet
  // The client reconnected so long after a metaserver restart that its leases may have gone to other clients. It may
  // still send changes that it made under those leases.
  bool was_late = false;
  bool takes_leases = false;
  bool knows_areas = false;
  bool knows_parts = false;
  bool knows_text_busy = false;
  bool knows_owners = false;
  bool must_not_buffer = false;  // the client must not buffer writes (Mode::StopBuffering)
  bool answers_early = false;    // the client may complete operations before the metaserver has answered them
  bool unbuffered = false;       // the client knows that space is short, and has flushed its buffered writes
  bool paused = false;           // a snapshot is being taken, so the client gets no exclusive lease
  uint64_t grants = 0;           // number of write grants given to the client since the metaserver started
  // The client has reconnected with open files, so it may hold leases and permissions to write chunks that this
  // metaserver does not know of.
  bool claimed_opens = false;
  // The client was permitted to write a chunk of a file that it does not have open. An older client keeps that
  // permission until its writes are paused for a snapshot, so its open files don't show all that it may write.
  bool stray_grant = false;
  bool leases_void = false;  // the client's leases from before a restart are void, and it may not know that yet
  bool brief_trust = false;  // the client trusts its caches only for kBriefTrust, not for most of the session timeout
  std::unordered_map<InodeId, uint32_t> opens;
  std::vector<SlotState> slots;
  // Sequence number of the client's last asynchronous request that was executed since the metaserver started. Used to
  // execute such requests in order (turns.h).
  uint64_t early_done = 0;
  ReservedInodes inodes;
  uint64_t hand_in_failed = 0;  // number of requests whose replay after a metaserver crash has failed (HandIn)
  // The latest transaction at the time when the session's first replay failed. Also stored in the SessionRecord.
  uint64_t hand_in_failed_txn = 0;
  std::string hand_in_error;  // error message of the last failed replay
  // The remaining fields concern the key with which the client authenticated (common/rpc/client_key.h).
  uint32_t client_key = 0;  // serial number of the client key; 0 for the cluster key
  // What the client key allows; null until the client has resumed the session.
  std::shared_ptr<const pb::ClientRights> rights;
  // The access that was permitted for each file that the client has opened since the metaserver started (permission.h).
  std::unordered_map<InodeId, uint32_t> permitted;
  std::vector<uint64_t> keys;  // KeyIds of the key that the client holds, be it a client key or the cluster key
};

// Returns the error for a request whose session does not exist or is ending.
std::unexpected<Error> NoSession();

// The live client sessions and their open files. The class Sessions (sessions/sessions.h) decides when a session begins
// and ends. Owned by Core; used only on the namespace thread.
class SessionTable {
 public:
  using Map = std::unordered_map<SessionId, std::unique_ptr<Session>>;

  // Returns the live session with this id, or null.
  Session* Find(SessionId id) const;
  // Returns kUnavailable if a newer client process has taken over the caller's session.
  Status CheckGeneration(const pb::Caller& caller) const;
  const Map& all() const { return sessions_; }
  Session* Add(std::unique_ptr<Session> session);
  // Removes the session from the table and returns it, or null if it is not there. Its files still count as open until
  // RemoveOpens is called for them.
  std::unique_ptr<Session> Take(SessionId id);

  bool IsOpen(InodeId inode) const { return open_counts_.contains(inode); }
  bool IsOpenElsewhere(const Session& session, InodeId inode) const;
  // Records whether the session may be executing the file as a program. The flag holds only while the session has the
  // file open.
  void SetRunning(SessionId session, InodeId inode, bool running);
  std::vector<SessionId> OtherRunners(SessionId session, InodeId inode) const;
  // Counts one more open of the inode by the session. `access`, if nonzero, is the access that the open was permitted,
  // and is added to Session::permitted.
  void AddOpen(SessionId session, InodeId inode, uint32_t access = 0);
  // Closes up to `count` of the session's opens of the inode. Returns true if that closed the inode's last open in any
  // session.
  bool RemoveOpens(Session& session, InodeId inode, uint32_t count);

 private:
  Map sessions_;
  std::unordered_map<InodeId, uint32_t> open_counts_;  // number of opens of each inode, summed over all sessions
  std::set<std::pair<InodeId, SessionId>> running_;
};

}  // namespace shoal::meta

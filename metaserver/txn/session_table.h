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
#include "metaserver/txn/file_users.h"

namespace shoal::meta {

// The in-memory state of one of a session's request slots. A slot holds the request in progress or the last response,
// so that a retried request executes only once.
struct SlotState {
  uint64_t sequence = 0;  // sequence number of the last request begun in this slot
  bool known = false;     // whether the slot's saved state (SlotRecord) has been loaded since the metaserver started
  bool running = false;
  bool answered = false;  // true if `response` holds the reply to request number `sequence`
  std::string response;
  // The inode that the request opened. Set only if the response was saved before a metaserver restart and loaded since:
  // open counts are lost in a restart, so this open must be counted again.
  InodeId opened;
  TxnId txn;
  std::unique_ptr<WaitList> joined;  // retries of the running request, which wait here for its response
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
  // Identifies the client across its sessions: a hash of the part of `client_uuid` that never changes.
  uint64_t author = 0;
  std::string name;
  // Earlier values of `name`, which chunkservers may still report to `shoal top`.
  std::vector<std::string> former_names;
  std::string host;
  std::weak_ptr<Connection> connection;
  uint64_t connections = 0;  // how many connections the session has had to this metaserver
  uint32_t generation = 0;   // rises when a new client process takes over the session (OpenSessionRequest)
  int64_t opened_ns = 0;
  SteadyTime last_seen;
  // The metaserver does not forcibly end the session before this time. Until then, file locks may be delegated to the
  // client, which grants them to its applications without asking.
  SteadyTime ends_after{};
  // File locks that the client held but could not reclaim on reconnecting. Kept until the client has been told of the
  // loss.
  std::vector<pb::LockOwnerState> lost_locks;
  bool remote = false;        // the client is not on the metaserver's machine
  bool knows_of_end = false;  // the client has reconnected while the session was ending
  bool ending = false;
  bool resumed = true;  // false if the session predates a metaserver restart and its client has not reconnected yet
  // The client reconnected so long after a metaserver restart that its leases may have gone to other clients. It may
  // still send changes that it made under those leases.
  bool was_late = false;
  bool takes_leases = false;
  bool keeps_removed = false;  // the client is a mount, whose kernel may hold files without opening them
  uint64_t grants = 0;         // how often this metaserver has permitted the client to write a chunk
  // The client reconnected with files still open, so it may hold leases and chunk write permissions from before a
  // restart, of which this metaserver has no record.
  bool claimed_opens = false;
  // The client was permitted to write a chunk of a file that it does not have open. It may keep that permission
  // until its writes are paused, so a snapshot must pause this client whichever files it has open.
  bool stray_grant = false;
  // The leases that the client got before a metaserver restart are no longer valid, but it may not have been told yet.
  bool leases_void = false;
  // Without a reply from the metaserver, the client stops using its caches after kBriefTrust (a few seconds), instead
  // of after most of the session timeout.
  bool brief_trust = false;
  std::unordered_map<InodeId, uint32_t> opens;
  std::vector<SlotState> slots;
  // Sequence number of the client's last asynchronous request that was executed since the metaserver started. Used to
  // execute such requests in order (turns.h).
  uint64_t early_done = 0;
  ReservedInodes inodes;
  uint64_t hand_in_failed = 0;  // number of requests whose replay after a metaserver crash has failed (HandIn)
  // The number of the metaserver's latest transaction at the moment when a replay of this session's requests first
  // failed. Also stored in the SessionRecord.
  uint64_t hand_in_failed_txn = 0;
  std::string hand_in_error;  // error message of the last failed replay
  // The remaining fields concern the key with which the client authenticated (common/rpc/client_key.h).
  uint32_t client_key = 0;  // serial number of the client key; 0 for the cluster key
  // What the client key allows. After a metaserver restart, null until the client has reconnected.
  std::shared_ptr<const pb::ClientRights> rights;
  // For each file that the client has opened since the metaserver started and still has open, the access (such as read
  // or write) that its opens were granted. See permission.h.
  std::unordered_map<InodeId, uint32_t> permitted;
  std::vector<uint64_t> keys;  // Ids (KeyId) of the secrets in the client's key file, as the client reported them.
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
  // Records that the session's client may be using the file in this way. Does nothing unless the session has the file
  // open; the record ends with the session's last close of it. `open_id` is as in OpenRequest.
  void AddUse(SessionId session, InodeId inode, FileUse use, uint32_t open_id = 0);
  FileUsers& users() { return users_; }
  // Counts one more open of the inode by the session. `access`, if nonzero, holds the permission bits granted to this
  // open, and is added to Session::permitted.
  void AddOpen(SessionId session, InodeId inode, uint32_t access = 0);
  // Closes up to `count` of the session's opens of the inode. Returns true if that closed the inode's last open in any
  // session.
  bool RemoveOpens(Session& session, InodeId inode, uint32_t count);

 private:
  Map sessions_;
  std::unordered_map<InodeId, uint32_t> open_counts_;  // number of opens of each inode, summed over all sessions
  FileUsers users_;
};

}  // namespace shoal::meta

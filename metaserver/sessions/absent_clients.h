// AbsentClients: keeps the locks and open files of clients that have fallen silent, for as long as nobody needs them.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "common/base/clock.h"
#include "metaserver/sessions/lock_table.h"

namespace shoal::meta {

// A laptop that sleeps loses its session, and with it all that others could wait for. Its locks stay in the LockTable
// under that session's id, but yield to the first request that conflicts with them, and its open files are not deleted.
// Linux's NFS server calls such a client a courtesy client. If it returns, it takes both over into its next session.
//
// The table lacks the locks that a client has granted under a delegation. So this class also records what others ask
// for on each file, and compares that with the locks that the client lists on its return. A client keeps or loses all
// its locks on one file together.
//
// Kept in memory only. Owner: LockOps; namespace thread.
class AbsentClients {
 public:
  // Identifies a client process across its sessions: its UUID, its generation, and the serial number of its key.
  using Identity = std::tuple<std::string, uint32_t, uint32_t>;
  struct Client {
    Identity identity;
    std::string name, host;
    int64_t opened_ns = 0;
    SteadyTime last_seen;
    // False once the client has returned, or if its process seems to have exited. It then holds nothing, and only the
    // record of others' requests remains.
    bool holds = true;
    std::vector<InodeId> open_files;
    std::set<InodeId> locked_files;
  };
  // A lock that a returning client lists.
  struct Claim {
    InodeId file;
    bool flock = false;
    LockRange span;
    bool buffering = false;  // the client claims the file's exclusive lease, so it may have buffered writes
  };
  static constexpr Duration kLongestAbsence = std::chrono::hours(24);

  // `close` is called for each open file that an absent client no longer keeps.
  AbsentClients(LockTable& table, std::function<void(SessionId, InodeId)> close)
      : table_(table), close_(std::move(close)) {}

  // Records a session that has lapsed. Call KeepLocks once its end is durable.
  void Add(SessionId session, Client client);
  // Keeps the ended session's locks if it was added, except on files where somebody waits. Otherwise releases them.
  // `delegated` lists the files whose locks were delegated to it.
  void KeepLocks(SessionId session, const std::vector<InodeId>& delegated);
  // Call this before a lock is granted or tested. It releases the locks of the absent clients that are in the way.
  void Yield(InodeId file, bool flock, const LockRange& span);
  // Ends all claims to the file's locks. Call it when they are delegated, since later requests go unseen.
  void YieldAll(InodeId file);
  // Releases what the client's ended session holds. Its new session must have the files open by now.
  void Returned(const Identity& identity);
  // Returns whether no other program can have noticed that the client lacked this lock.
  bool MayRetake(const Identity& identity, const Claim& claim) const;
  // Releases all that the session holds, for good. Does nothing if it is not absent.
  void Drop(SessionId session);
  void Drop(const Identity& identity);
  // Drops the clients that were last heard from more than kLongestAbsence before `now`.
  void Expire(SteadyTime now);

  // Returns null unless the session is absent and holds a lock or an open file.
  const Client* Find(SessionId session) const;
  const std::map<SessionId, Client>& all() const { return clients_; }

 private:
  struct Asked {
    bool flock = false;
    LockRange span;
  };
  void Release(SessionId session, Client& client);
  void Forfeit(SessionId session, InodeId file);

  LockTable& table_;
  const std::function<void(SessionId, InodeId)> close_;
  std::map<SessionId, Client> clients_;
  std::map<Identity, SessionId> by_identity_;
  std::set<std::pair<SteadyTime, SessionId>> by_age_;
  // What others have asked for on a file since the session ended. Without an entry, the session has no claim there.
  std::map<std::pair<InodeId, SessionId>, std::vector<Asked>> asked_;
};

}  // namespace shoal::meta

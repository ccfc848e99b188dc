// Core: the state that all parts of the client's engine share.
#pragma once

#include <atomic>
#include <unordered_map>
#include <unordered_set>

#include "client/engine.h"
#include "client/session/servers.h"
#include "client/session/session.h"
#include "client/state/ending_leases.h"
#include "client/state/free_space.h"
#include "client/state/inode_state.h"
#include "client/state/leases.h"
#include "client/state/lookups.h"
#include "client/state/process_activity.h"
#include "client/state/quota_credit.h"
#include "client/state/snapshot_leases.h"
#include "client/state/write_gate.h"
#include "common/base/metrics.h"

namespace shoal::client {

// Holds the state that all parts of the client share: the event loop, the connections, the table of inodes and the
// metrics. Owner: EngineImpl; used on its event loop.
struct Core {
  Core(EventLoop& l, ClientOptions o, Metrics& m, SessionListener& listener);

  EventLoop& loop;
  const ClientOptions options;
  Journal* const journal = options.journal.get();  // the mount's crash journal; null if there is none
  RpcContext context;
  LoopPool workers;
  Session session;
  Servers servers;
  TaskGroup tasks;
  size_t unstable = 0;  // number of checksums of unsynced writes kept for all files (UnstableWrites::Piece)
  std::unordered_map<InodeId, StatePtr> states;
  LeaseBook leases{journal};
  EndingLeases ending;
  Lookups lookups;
  SnapshotLeases snapshot_leases{leases};
  std::unordered_set<StatePtr> to_write;  // files with writes that are buffered, in flight or not yet committed
  std::atomic<size_t> dirty_bytes{0};     // bytes buffered or in flight; atomic, as other threads read it for metrics
  WaitList room;                          // woken when dirty_bytes has fallen
  SteadyTime progressed{};                // when a write or sync last completed on the chunkservers
  uint64_t next_seq = 1;                  // the next write's sequence number, which is also its write id
  uint32_t rotation;                      // a random number that makes different clients read from different replicas
  bool stopping = false;
  // True while this process takes over a mount from its predecessor, until Engine::Proceed. Writes wait meanwhile.
  bool inheriting = false;
  Status may_write;        // an error if the file system or the client's key is read-only
  bool is_frozen = false;  // the file system is read-only for all clients
  FreeSpace space;
  ProcessActivity activity;
  QuotaCredit credit{session, leases};
  WriteGate gate{loop};
  bool shares_chunks = false;  // the cluster has used clones or snapshots, so files may share chunks
  bool has_codes = false;      // the cluster uses erasure coding, so it may code any chunk that no client is writing
  // The error from writing out a file's buffered data, kept while the file is not open because no program has been told
  // of it yet. The next program that opens the file for writing, or renames it, gets the error.
  struct Unheard {
    Error error;
    JournalEntry record;
  };
  std::unordered_map<InodeId, Unheard> unheard_errors;
  // Returns whether any file, open or closed, has a write error that no program has been told of yet.
  bool HasUnheardErrors() const;
  uint64_t errors_at_sync = 0;  // the value of `write_errors` at the last Engine::SyncAll of the whole file system
  // Returns whether the servers may lack something that this client has written: a write is still pending, or has
  // failed without a program being told.
  bool MayLackWrites() const { return !to_write.empty() || !unheard_errors.empty(); }
  // Limits on what the client remembers of unsynced writes, so that a later fsync can sync them even if the file was
  // closed in between. With more than kMaxUnsynced closed files in `unsynced`, or kMaxUnstable checksums of unsynced
  // blocks in all files, the client syncs the whole cluster in the background (SYNC_ALL).
  static constexpr size_t kMaxUnsynced = 200'000;
  static constexpr size_t kMaxUnstable = 1'000'000;
  UnsyncedFiles unsynced;
  // Returns the credentials with which to sync a file later, after it is closed, or null to sync it as root.
  // Consecutive files of one user share one copy, `last_user`.
  std::shared_ptr<const Cred> UserToSync(const InodeState& state);
  std::shared_ptr<const Cred> last_user;
  // True while programs close many small files in a row (ClosedFiles). Then no program is expected to wait for the
  // answer to a CREATE, so the metaserver may delay that answer to send it with others.
  bool files_stream = false;
  // The value of LeaseBook::Now just before the client sent the last FSYNC that made the metaserver's log durable.
  uint64_t synced_at = 0;
  bool ManyUnsynced() const { return unsynced.size() > kMaxUnsynced || unstable > kMaxUnstable; }

  Counter& bytes_read;
  Counter& bytes_written;
  Counter& checksum_mismatches;
  Counter& hedged_reads;
  Counter& degraded_reads;
  Counter& failed_reads;
  Counter& write_recoveries;
  Counter& write_errors;
  Counter& closed_groups;
  Counter& spare_chunks;
  Counter& prefetched;
  Counter& prefetched_used;
  Counter& early_calls;
  Counter& early_surprises;
  Counter& early_losses;

  // Converts attributes from an answer of the metaserver, and records the lease that came with them. `since` is the
  // value of leases.Now() when the request was begun. `own` says that the request changed the inode, so that the
  // attributes cached before it are outdated.
  Attr AttrOf(const pb::Attr& from, uint64_t since, bool own = false);
  // Converts attributes from an answer of the metaserver as AttrOf does, and updates the file's InodeState if it has
  // one. Returns them as a program should see them, including the effects of this client's uncommitted writes.
  Attr Seen(const pb::Attr& from, uint64_t since, bool own = false);
  // Fetches the file's attributes from the metaserver, and updates `state` with them. Errors: the metaserver's.
  Task<Status> Refresh(StatePtr state);
  void RefreshInBackground(StatePtr state);

  // Forgets the file's cached attributes and chunk locations. Call it when a request that removes chunks, such as a
  // truncation, has failed. The metaserver may have executed it, or may still do so, and later writes must not go to a
  // chunk that has left the file.
  void MayBeCut(InodeId inode);
  Status CheckNoWriter(InodeId inode) const;  // kBusy if this client has the file open for writing

  // Fails with kIo if `handle` may no longer be used, because a file lock that it relies on was lost. An operation
  // calls this before it checks its lease, and again after it has waited. Calls DoubtLeasesIfSilent first.
  Status CheckLocks(const Handle& handle);
  // Gives all leases up if the metaserver was not heard for so long that it may have ended the session. Other clients
  // may then have changed what is cached here.
  void DoubtLeasesIfSilent();
  // Returns the CallKind for a request that changes the file's bytes. If the file is locked here, that kind keeps the
  // request from being sent once a lock has been lost.
  static CallKind ChangeOf(const InodeState& state) {
    return state.lock_users.HasLocks() ? CallKind::kUnderLock : CallKind::kMutate;
  }

  // A mount opens its first session before it has caches, so this goes by its journal.
  bool IsMount() const { return journal != nullptr; }
  // Whether the client is writing the file back under a lease that the metaserver has recalled.
  bool WritesBack(InodeId inode) const { return ending.Permit(inode, LeaseUse::kWriteBack); }
  // Tells the metaserver that the file's recall is waiting for this client's own truncation, which may in turn be
  // waiting for another client in the same position. Requires that the kernel's cached attributes are invalidated.
  Task<void> DelayRecall(InodeId inode);

  // Whether no other client has the file open, and none can open it without a recall of this client's lease.
  bool IsSoleUser(const InodeState& state) const {
    return state.sole_since != 0 && leases.OwnedSince(state.inode, state.sole_since) && !ending.IsInRecall(state.inode);
  }

  // Returns whether `inode` is a `.snapshots` directory or lies below one. The metaserver tracks neither opens nor
  // locks of such inodes.
  bool IsVirtual(InodeId inode) { return session.numbers().IsVirtual(inode); }

  StatePtr State(InodeId inode);       // returns the inode's state, creating it if necessary
  StatePtr Find(InodeId inode) const;  // returns null if the inode has no state in memory
  void DropIfUnused(const StatePtr& state);
  // Waits until the metaserver has answered the requests now in flight that tell it of opens of this file. Fails with
  // kTimeout at `until`.
  Task<Status> OpensReported(StatePtr state, SteadyTime until = SteadyTime::max());
  // Waits for the next change of the file's state, for a caller that needs its pending writes to end. Fails if `until`
  // has passed and those writes are overdue. They stay queued: a timeout ends a wait, but never an accepted write.
  static Task<Status> AwaitWrites(StatePtr state, SteadyTime until);
  // Waits until `is_over` returns true, `until` has passed, or the client stops. Asks at each change of the file's
  // state.
  Task<void> AwaitProgress(StatePtr state, SteadyTime until, std::function<bool()> is_over);
  // Returns when a program's call that begins now may fail because servers are away.
  SteadyTime Deadline() const { return Now() + options.timeout; }
  static SteadyTime Now() { return std::chrono::steady_clock::now(); }
};

Attr FromProto(const pb::Attr& attr);  // converts the message; leaves Attr::leased false

// Stores the metaserver's attributes `attr` in `state`, unless `state` has newer ones. Forgets the cached chunk
// locations that may have changed, except those that this client has permission to write. `own` says that `attr`
// answers a change by this client.
void ApplyAttr(InodeState& state, const Attr& attr, bool own = false);
// Returns the metaserver's attributes `attr` as a program should see them, including the effects of this client's
// uncommitted writes.
Attr WithLocal(const InodeState& state, Attr attr);

}  // namespace shoal::client

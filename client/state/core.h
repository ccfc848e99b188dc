// Core: what all parts of the engine share.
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
#include "client/state/process_activity.h"
#include "client/state/quota_credit.h"
#include "client/state/snapshot_leases.h"
#include "client/state/write_gate.h"
#include "common/base/metrics.h"

namespace shoal::client {

// The loop, the connections, the table of inodes, the counters. Owner: EngineImpl; lives on its loop. No errors.
struct Core {
  Core(EventLoop& l, ClientOptions o, Metrics& m, SessionListener& listener);

  EventLoop& loop;
  const ClientOptions options;
  Journal* const journal = options.journal.get();  // null: none
  RpcContext context;
  LoopPool workers;
  Session session;
  Servers servers;
  TaskGroup tasks;
  size_t unstable = 0;  // pieces of all UnstableWrites
  std::unordered_map<InodeId, StatePtr> states;
  LeaseBook leases{journal};
  EndingLeases ending;
  SnapshotLeases snapshot_leases{leases};
  std::unordered_set<StatePtr> to_write;  // inodes with data gathered, on its way, or to be committed
  std::atomic<size_t> dirty_bytes{0};     // gathered or on its way; metrics are read by other threads
  WaitList room;                          // woken when dirty_bytes has fallen
  SteadyTime progressed{};                // when servers last took or synced written data
  uint64_t next_seq = 1;                  // of write operations: order and write id
  uint32_t rotation;                      // spreads clients over replicas
  bool stopping = false;
  bool inheriting = false;  // until Engine::Proceed; the gate is closed meanwhile
  Status may_write;         // an error in browse-only mode
  FreeSpace space;
  ProcessActivity activity;
  QuotaCredit credit{session, leases};
  WriteGate gate{loop};
  bool shares_chunks = false;  // the cluster has used clones or snapshots
  bool has_codes = false;      // it may code any chunk of which nobody has a grant
  // Files that are not open, and whose data could not be written out after they were closed: who opens them to write
  // hears of it, or who gives them another's name.
  struct Unheard {
    Error error;
    JournalEntry record;
  };
  std::unordered_map<InodeId, Unheard> unheard_errors;
  bool HasUnheardErrors() const;  // of open files, too
  uint64_t errors_at_sync = 0;    // write_errors at the last SyncAll
  // The servers may lack something that was written here: it is buffered, or has failed.
  bool MayLackWrites() const { return !to_write.empty() || !unheard_errors.empty(); }
  // Chunks of closed files that were written here and not synced since: an fsync through a later open must sync them.
  // Bounded by kMaxUnsynced files and, with those that are open, kMaxUnstable pieces: beyond that everything is synced
  // (SYNC_ALL).
  static constexpr size_t kMaxUnsynced = 200'000;
  static constexpr size_t kMaxUnstable = 1'000'000;
  UnsyncedFiles unsynced;
  // Returns UnsyncedChunk::user for a file that is closed now. Consecutive files of one user share `last_user`.
  std::shared_ptr<const Cred> UserToSync(const InodeState& state);
  std::shared_ptr<const Cred> last_user;
  bool files_stream = false;  // see ClosedFiles: nobody is expected to wait for a new file's grant
  uint64_t synced_at = 0;     // LeaseBook::Now before the last FSYNC that made the metaserver's log durable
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

  // What an answer to a request begun at `since` (leases.Now()) says; takes the lease that came with it. `own`: the
  // request has changed the inode, so what was known before is old.
  Attr AttrOf(const pb::Attr& from, uint64_t since, bool own = false);
  // The same as the caller shall see it: with what is still on its way.
  Attr Seen(const pb::Attr& from, uint64_t since, bool own = false);
  // Asks for the attributes of a file. Errors: the metaserver's.
  Task<Status> Refresh(StatePtr state);
  void RefreshInBackground(StatePtr state);

  // A truncation, or what drops chunks, has failed. It may have been done, or be done yet: what is written from now on
  // must not go to a chunk that is none of the file's.
  void MayBeCut(InodeId inode);

  // Whether the handle may still be used (LockUsers). An operation asks before it looks at its lease, and again when
  // it has waited. Calls DoubtLeasesIfSilent first. Errors: kIo.
  Status CheckLocks(const Handle& handle);
  // Gives all leases up if the metaserver was not heard for so long that it may have ended the session. Other clients
  // may then have changed what is cached here.
  void DoubtLeasesIfSilent();
  // Of a request that changes the file's bytes.
  static CallKind ChangeOf(const InodeState& state) {
    return state.lock_users.HasLocks() ? CallKind::kUnderLock : CallKind::kMutate;
  }

  // Whether the client is writing the file back under a lease that the metaserver has recalled.
  bool WritesBack(InodeId inode) const { return ending.Permit(inode, LeaseUse::kWriteBack); }

  // Whether no other client has the file open, and none can open it without a recall of this client's lease.
  bool IsSoleUser(const InodeState& state) const {
    return state.sole_since != 0 && leases.OwnedSince(state.inode, state.sole_since) && !ending.IsInRecall(state.inode);
  }

  // It is a `.snapshots`, or below one. The metaserver counts no opens there, and keeps no locks.
  bool IsVirtual(InodeId inode) { return session.numbers().IsVirtual(inode); }

  StatePtr State(InodeId inode);       // finds or makes it
  StatePtr Find(InodeId inode) const;  // or null
  void DropIfUnused(const StatePtr& state);
  // Ends when the metaserver has answered all reports of opens that are under way now. Errors: kTimeout.
  Task<Status> OpensReported(StatePtr state, SteadyTime until = SteadyTime::max());
  static SteadyTime Now() { return std::chrono::steady_clock::now(); }
};

Attr FromProto(const pb::Attr& attr);  // leased: not said

// Takes what the metaserver said of a file, if it is not older than what is known. Locations that may have changed
// with it are forgotten, those with a write grant stay. `own`: it is the answer to a change of our own.
void ApplyAttr(InodeState& state, const Attr& attr, bool own = false);
// As the caller shall see it: with what is still on its way.
Attr WithLocal(const InodeState& state, Attr attr);

}  // namespace shoal::client

// LeaseKeeper: acquires the client's leases, and gives them up when the metaserver recalls them.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "client/cache/lease_turns.h"
#include "client/cache/locks.h"
#include "client/cache/open_files.h"
#include "client/cache/pending_invalidations.h"
#include "client/sync/mapped_stores.h"
#include "client/sync/recall_sync.h"
#include "client/write/writer.h"
#include "common/proto/lease.pb.h"

namespace shoal::client {

// Acquires and returns leases, the client's rights to cache inodes (states in lease_state.h). Valid leases are in
// Core::leases, and recalled or lost ones in Core::ending. The client confirms a recall only when everything written
// under the lease has reached the metaserver and the chunkservers, and the kernel's caches are invalidated. Until then,
// the client that caused the recall waits.
//
// Owned by EngineImpl, and used only on its event loop. Returns the metaserver's errors, and kCancelled when the engine
// stops.
class LeaseKeeper {
 public:
  LeaseKeeper(Core& core, Writer& writer, MappedStores& stores, OpenFiles& opens, Locks& locks, RecallSync& recall_sync)
      : core_(core),
        writer_(writer),
        stores_(stores),
        opens_(opens),
        locks_(locks),
        recall_sync_(recall_sync),
        turns_(core),
        given_up_(core.loop) {}

  // Sets the interface to a mount's kernel caches, or null if nothing is cached outside the engine. `caches` must
  // outlive the engine's Stop.
  void UseCaches(Caches* caches);
  bool HasCaches() const { return caches_ != nullptr; }
  bool MayBeCached(InodeId file) const { return caches_ && caches_->HasPages(file); }
  // Invalidates the kernel's caches of an inode in the background, for when they may be wrong: for example, if an
  // asynchronous operation had another result than predicted.
  void DropCaches(InodeId inode, bool directory);
  void SpaceIsShort() {
    if (caches_ && !core_.stopping) core_.tasks.Spawn(caches_->DropMappable());
  }

  // The Acquire functions return once the client has the lease. The caller may rely on it until its next co_await.
  // During a recall, a reader may go on under the recalled lease until the last invalidation of the kernel's pages. If
  // `appends` is set, a lease that allows only appends will do in place of the exclusive one.
  Task<Status> Acquire(StatePtr state, LeaseMode mode, bool appends = false);
  Task<Status> AcquireForWrite(StatePtr state, uint64_t offset, uint64_t length, bool appends = false);
  // Takes one step towards a lease for a write at a fixed offset, for which a range lease will do too. The caller must
  // check MayGather and MayGatherRange again. Overdue writes fail the call from `until` on.
  Task<Status> AskForWrite(StatePtr state, FileLease::Range write, bool appends, SteadyTime until);
  Task<Status> AcquireForMapping(StatePtr state);
  // Returns whether the client may buffer writes from `offset` on, which requires that no other client caches those
  // bytes. `mapped` says that the writes are pages of a memory mapping.
  bool MayGather(const InodeState& state, bool mapped, uint64_t offset = 0) const;
  bool MayGatherRange(const InodeState& state, uint64_t offset, uint64_t length) const;

  // Suspends the lease on a closed file in the background, and tells the metaserver. Call it when another client will
  // probably use the file next, so that it need not wait for a recall.
  void HandBack(InodeId file);
  // Call when the client has got an exclusive lock on all of a file. If it wrote the file under its last such lock,
  // this gets the exclusive lease at once, and keeps it until EndLockedTurn. Waits only briefly, and never fails.
  Task<void> BeginLockedTurn(StatePtr state);
  void EndLockedTurn(InodeId file) { turns_.Unlocked(file); }

  // ---- events of the session ----
  // Return whether the metaserver may be told now that the kernel does not know the inode, or that the file's lease is
  // suspended. If so, answers to earlier requests no longer count.
  bool Disown(InodeId inode);
  bool ConfirmHandBack(InodeId file);
  // Handles the metaserver's RECALL_LEASES request, and answers it in the background.
  void Recall(Request request);
  // Forgets all leases and invalidates what they covered, since other clients may have changed anything. `certain` is
  // true if the session has ended, and false if it only may have.
  void LoseAll(bool certain);
  // Discards the file's writes that are not stored yet, because they might overwrite other clients' changes, as after
  // the loss of a lock on the file. If the leases are lost too, call LoseAll first.
  void Discard(const StatePtr& state);
  // Invalidates the kernel's pages of the file in the background, and refuses the dirty ones.
  void DiscardPages(const StatePtr& state);
  // Adds this client's leases to the request that opens or resumes its session, so that the metaserver honours them.
  void FillOpen(pb::OpenSessionRequest& request);

  // Takes over a lease from the journal of the mount's previous worker process. If that process had lost the lease, the
  // kernel's caches of the inode are invalidated after EndInheriting.
  void Inherit(JournalEntry entry);
  void EndInheriting();

 private:
  Task<Status> Ask(StatePtr state, LeaseMode mode, bool appends = false, std::optional<ByteRanges> ranges = {});
  bool MayTakeRanges(const InodeState& state) const;
  Task<void> AskInto(StatePtr state, LeaseMode mode, bool appends, std::shared_ptr<std::optional<Status>> answer);
  Task<void> AskForMapping(StatePtr state);
  Task<void> AnswerRecall(std::shared_ptr<Request> request);
  Task<void> GiveUpOne(const pb::RecallLeasesRequest::One* asked, pb::RecallLeasesResponse* answer);
  // Returns whether a program here still has the file open as the metaserver asks.
  Task<bool> IsInUse(const pb::UseQuery& query);
  // GiveUp and WriteBackAndDrop handle the recall of one lease. A nonzero `keep_below` says that the client which
  // caused the recall only appends, so pages below that offset may stay cached. They return true if those pages were
  // kept; the lease then counts as suspended, not ended.
  Task<bool> GiveUp(InodeId inode, bool keep_shared, uint64_t keep_below);
  Task<bool> WriteBackAndDrop(InodeId inode, bool keep_shared, uint64_t keep_below);
  Task<void> WriteOutFirst(InodeId inode);
  Task<bool> DropEnd(StatePtr state, uint64_t end);
  bool MaySuspend(InodeId inode) const;
  Task<void> Suspend(InodeId inode, std::string name);
  Task<void> SuspendUnasked(InodeId file);
  void HearRemoved(InodeId file);
  Task<void> FlushAndDrop(StatePtr state, bool drop, bool directory);
  void ServeReads(InodeId inode, bool serve) {
    core_.ending.Advance(inode, serve ? LeaseEvent::kResumeReads : LeaseEvent::kStopReads);
  }
  Task<void> DiscardUnstored(StatePtr state);

  Core& core_;
  Writer& writer_;
  MappedStores& stores_;
  OpenFiles& opens_;
  Locks& locks_;
  RecallSync& recall_sync_;
  Caches* caches_ = nullptr;
  std::optional<PendingInvalidations> invalidations_;  // present only if caches_ is not null
  LeaseTurns turns_;
  WaitList given_up_;
  std::vector<PendingInvalidations::One> inherited_lost_;
};

}  // namespace shoal::client

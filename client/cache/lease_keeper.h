// LeaseKeeper: takes leases, and gives them up when the metaserver asks for them.
#pragma once

#include <memory>
#include <optional>
#include <unordered_set>
#include <vector>

#include "client/cache/locks.h"
#include "client/cache/open_files.h"
#include "client/cache/outdated.h"
#include "client/sync/mapped_stores.h"
#include "client/sync/recall_sync.h"
#include "client/write/writer.h"
#include "common/proto/lease.pb.h"

namespace shoal::client {

// Moves leases through the states of lease_state.h: those that are held stand in Core::leases, the others in
// Core::ending. A lease is given up when everything written under it is at the metaserver and the chunkservers, and
// nothing is cached above any more; until then it counts as held for whoever asks.
//
// Owner: EngineImpl; lives on its loop. Errors: the metaserver's, and kCancelled when the engine stops.
class LeaseKeeper {
 public:
  LeaseKeeper(Core& core, Writer& writer, MappedStores& stores, OpenFiles& opens, Locks& locks, RecallSync& recall_sync)
      : core_(core),
        writer_(writer),
        stores_(stores),
        opens_(opens),
        locks_(locks),
        recall_sync_(recall_sync),
        given_up_(core.loop) {}

  // Of a mount; null: nobody caches anything above. It outlives the engine's Stop.
  void UseCaches(Caches* caches);
  bool HasCaches() const { return caches_ != nullptr; }
  bool MayBeCached(InodeId file) const { return caches_ && caches_->HasPages(file); }
  // What is cached there of an inode was not as foreseen.
  void DropCaches(InodeId inode, bool directory);

  // Return when the lease is held: what follows without a suspension may count on it. Whoever reads a file under recall
  // goes on under the old lease, as long as its state permits that.
  // `appends`: an append lease will do in place of the exclusive one.
  Task<Status> Acquire(StatePtr state, LeaseMode mode, bool appends = false);
  Task<Status> AcquireForWrite(StatePtr state, uint64_t offset, uint64_t length, bool appends = false);
  Task<Status> AcquireForMapping(StatePtr state);
  // Whether bytes may be gathered from `offset` on: nobody else has those cached. `mapped`: they are a mapping's pages.
  bool MayGather(const InodeState& state, bool mapped, uint64_t offset = 0) const;

  // ---- what the session tells ----
  // RECALL_LEASES.
  void Recall(Request request);
  // The session has ended, or may have: others may have changed everything.
  void LoseAll(bool certain);
  // After that, of a file with a lost lock: what was written to it and is not stored yet never will be.
  void Discard(const StatePtr& state);
  // What a resumed session holds.
  void FillOpen(pb::OpenSessionRequest& request);

  // A predecessor's leases. What is cached under those that it has lost is dropped after EndInheriting.
  void Inherit(JournalEntry entry);
  void EndInheriting();

 private:
  Task<Status> Ask(StatePtr state, LeaseMode mode, bool appends = false);
  Task<void> AskInto(StatePtr state, LeaseMode mode, bool appends, std::shared_ptr<std::optional<Status>> answer);
  Task<void> AskForMapping(StatePtr state);
  Task<void> AnswerRecall(std::shared_ptr<Request> request);
  Task<void> GiveUpOne(const pb::RecallLeasesRequest::One* asked, pb::RecallLeasesResponse* answer);
  // Both return whether the lease stays suspended for appends. `keep_below`: as in the request.
  Task<bool> GiveUp(InodeId inode, bool keep_shared, uint64_t keep_below);
  Task<bool> WriteBackAndDrop(InodeId inode, bool keep_shared, uint64_t keep_below);
  Task<void> WriteOutFirst(InodeId inode);
  Task<bool> DropEnd(StatePtr state, uint64_t end);
  bool MaySuspend(InodeId inode) const;
  Task<void> Suspend(InodeId inode, std::string name);
  Task<void> FinishTurn(InodeId inode);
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
  std::optional<Outdated> outdated_;  // with `caches_`
  WaitList given_up_;
  std::unordered_set<InodeId> contended_;  // files whose last recall has left a write waiting
  std::vector<Outdated::One> inherited_lost_;
};

}  // namespace shoal::client

// PauseScope: which clients and files the snapshots of some directories depend on.
#pragma once

#include <map>
#include <set>
#include <span>
#include <vector>

#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/background.h"
#include "metaserver/txn/chunk_hooks.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

// A client can change an inode without asking only under an exclusive lease or a write grant. One that has neither
// within the directories need not pause. Owner: a run of the WritePause; namespace thread. Errors: the store's.
class PauseScope {
 public:
  // What one session has to do with the directories. A plain value.
  struct Involvement {
    std::map<InodeId, InodeId> inside;  // by directory: an inode there that it may be changing; none: not known
    std::set<InodeId> outside;          // its open files that are in none of them
  };

  PauseScope(Background& background, Driver& driver, Sessions& sessions, Leases& leases, ChunkHooks& chunks,
             std::set<InodeId> directories)
      : background_(background),
        driver_(driver),
        sessions_(sessions),
        leases_(leases),
        chunks_(chunks),
        directories_(std::move(directories)) {}
  ~PauseScope() { leases_.EndWatches(); }

  const std::set<InodeId>& directories() const { return directories_; }
  // False: it can change nothing anywhere without asking. Costs no more than a lookup.
  bool MayChangeAnything(const Session& session) const;
  // Takes many operations, so the result has to be confirmed at the instant of the snapshot. kCancelled: `is_needed`
  // has returned false.
  Task<Result<Involvement>> Examine(SessionId id, FunctionRef<bool()> is_needed);

  // ---- parts of operations ----
  // Those of the directories that contain the inode.
  Result<std::set<InodeId>> Containing(View& view, InodeId id) const;
  // These two confirm a result of Examine, and add the extents whose grants stay in use to `granted`.
  Result<bool> IsStillUninvolved(View& view, const Session& session, std::vector<Key>* granted) const;
  Result<bool> AreStillOutside(View& view, const Session& session, const std::set<InodeId>& files,
                               std::vector<Key>* granted) const;
  // In the batch that records the snapshots: makes the extents newer than those. Otherwise moving such a file into one
  // of the directories would seal a chunk under its writer.
  static Status KeepUnsealed(View& view, const std::vector<Key>& granted);

 private:
  Status ExamineOpen(View& view, const Session& session, InodeId file, Involvement* found,
                     std::vector<Key>* granted) const;
  Status ExamineLeased(View& view, std::span<const InodeId> ids, Involvement* found) const;

  Background& background_;
  Driver& driver_;
  Sessions& sessions_;
  Leases& leases_;
  ChunkHooks& chunks_;
  const std::set<InodeId> directories_;
};

}  // namespace shoal::meta

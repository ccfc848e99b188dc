// PauseScope: finds the clients and files whose writes must pause for snapshots of given directories.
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

// Determines which clients must pause for a snapshot of some directories. A client can change an inode without asking
// the metaserver only under an exclusive lease or a write grant, so one that has neither within the directories need
// not pause. Owner: one WritePause::Run; namespace thread. Errors: the store's.
class PauseScope {
 public:
  // What one session may be changing inside and outside the directories of the snapshot.
  struct Involvement {
    // Maps each affected snapshot directory to an inode in it that the session may be changing (0 if unknown).
    std::map<InodeId, InodeId> inside;
    std::set<InodeId> outside;  // the session's open files that are outside all snapshot directories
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
  // Returns false if the session can change nothing at all without asking the metaserver. Costs no more than a lookup.
  bool MayChangeAnything(const Session& session) const;
  // Finds what the session may be changing in the directories. Runs many operations, so the result may be stale and has
  // to be confirmed at the instant of the snapshot. Fails with kCancelled once `is_needed` returns false.
  Task<Result<Involvement>> Examine(SessionId id, FunctionRef<bool()> is_needed);

  // ---- to be called within a metadata operation ----
  // Returns those of the snapshot's directories that contain the inode.
  Result<std::set<InodeId>> Containing(View& view, InodeId id) const;
  // These recheck an earlier result of Examine. IsStillUninvolved returns whether the session still can change nothing
  // in the snapshot's directories; AreStillOutside, whether `files` are still outside them. Both add to `granted` the
  // keys of the extents elsewhere that the session may go on writing.
  Result<bool> IsStillUninvolved(View& view, const Session& session, std::vector<Key>* granted) const;
  Result<bool> AreStillOutside(View& view, const Session& session, const std::set<InodeId>& files,
                               std::vector<Key>* granted) const;
  // Marks the `granted` extents, which clients are still writing, as newer than the snapshots. Call it in the batch
  // that records the snapshots. Otherwise moving such a file into a snapshot's directory would make its chunk read-only
  // while it is being written.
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

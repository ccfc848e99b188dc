// SpareChunks: chunks that are allocated, with permission to write them, before their files are created.
#pragma once

#include "client/cache/open_files.h"

namespace shoal::client {

// Keeps preallocated chunks for new files. A program that syncs or renames each new file would wait first for CREATE to
// allocate a chunk, and then for the write. With a spare chunk, the write is sent in parallel with CREATE
// (InodeState::spare). The spares belong to an unnamed open file, so a snapshot, a lease recall or the end of the
// session revokes them like any other write permission.
//
// Owned by EngineImpl and used on its loop. Reports no errors: without spares, new files only take longer.
class SpareChunks {
 public:
  SpareChunks(Core& core, Locator& locator, OpenFiles& opens) : core_(core), locator_(locator), opens_(opens) {}

  // Returns a spare chunk for a file being created in `directory`, or null if there is none.
  LocationPtr Take(const Cred& cred, InodeId directory);
  // Call when the file's CREATE is answered. Updates the statistics that decide whether to use spare chunks.
  void Answered(InodeState& file);
  // Releases the spare chunks if none was requested for a second.
  void Tick();

 private:
  Task<void> Refill(Cred cred, InodeId directory);
  Task<Status> MakeHolder(const Cred& cred, InodeId directory);
  void GiveBack();

  Core& core_;
  Locator& locator_;
  OpenFiles& opens_;
  StatePtr holder_;
  // The preallocated chunks that are still unused: indexes [next_, end_) of the unnamed file holder_.
  uint64_t next_ = 0, end_ = 0;
  // A score that rises when a write had to wait for a new file's chunk, and falls otherwise. Chunks are preallocated
  // only while it is at least kWaitsForSpares.
  int waits_ = 0;
  bool refilling_ = false;
  SteadyTime used_{};
};

}  // namespace shoal::client

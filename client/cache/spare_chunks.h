// SpareChunks: chunks that are placed and granted before their files are made.
#pragma once

#include "client/cache/open_files.h"

namespace shoal::client {

// A program that syncs or renames each new file waits for the grant that comes with CREATE, and then for the chain.
// With a spare chunk, the first write leaves beside the CREATE (InodeState::spare). The spares belong to an open file
// without a name, so a snapshot, a recall or the end of the session voids them like any other grants.
//
// Owner: EngineImpl; lives on its loop. No errors: without spares, files only take longer.
class SpareChunks {
 public:
  SpareChunks(Core& core, Locator& locator, OpenFiles& opens) : core_(core), locator_(locator), opens_(opens) {}

  // For a file that is being made there. Null: none.
  LocationPtr Take(const Cred& cred, InodeId directory);
  // The file's CREATE is answered, and its locations say whether it has got its spare.
  void Answered(InodeState& file);
  // Gives back what nobody has used for a second.
  void Tick();

 private:
  Task<void> Refill(Cred cred, InodeId directory);
  Task<Status> MakeHolder(const Cred& cred, InodeId directory);
  void GiveBack();

  Core& core_;
  Locator& locator_;
  OpenFiles& opens_;
  StatePtr holder_;
  uint64_t next_ = 0, end_ = 0;  // the indices of its chunks
  int waits_ = 0;                // rises with each file whose grant was waited for
  bool refilling_ = false;
  SteadyTime used_{};
};

}  // namespace shoal::client

// Finds the data that only snapshots still hold.
#pragma once

#include <string>
#include <vector>

#include "client/api/shared.h"

namespace shoal::api_internal {

// A file of which snapshots hold data that its live version lacks. A plain value.
struct HeldFile {
  std::string path;    // relative to the directory, in the last snapshot that has such data
  uint32_t uid = 0;    // its owner there
  uint64_t bytes = 0;  // of all its versions together, not counting copies
};

// Returns the held files below the directory at `path`, in no order. A chunk that several versions share counts once.
// One that a clone shares counts unless the clone was made below the directory since the first snapshot. Compares each
// snapshot with the next, and so takes as long as those diffs. Call it on the caller's thread. Fails if the caller may
// not read something that has changed.
FsResult<std::vector<HeldFile>> FindHeldFiles(Shared& shared, std::string path);

}  // namespace shoal::api_internal

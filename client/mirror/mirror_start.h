// The start of a mirror round: checks that the two directories belong together, and finds the snapshots to continue
// from.
#pragma once

#include "client/mirror/mirror_history.h"

namespace shoal::api_internal::mirror {

// What earlier rounds have left in the source and the target.
struct Start {
  // The newest snapshot that both sides have: its number in the source (`base`) and in the target (`base_copy`). Both
  // are 0 if there is none.
  uint64_t base = 0, base_copy = 0;
  std::vector<uint64_t> unfinished;  // the source's later snapshots, from unfinished rounds, newest first
  // The target's newest verified snapshot, if the source snapshot that it was copied from no longer exists.
  std::optional<Snapshot> orphan;
  bool empty = false;  // the target has no names
};

// Creates the target directory if it is missing, locks it, and loads the lists of both sides' mirror snapshots into
// `source` and `target`. Errors: see MirrorOnce.
Task<Result<Start>> StartRound(Round& round, MirrorOptions options, History& source, History& target);

// The advice appended to errors that refuse to overwrite the target.
inline constexpr std::string_view kOverwriteHint =
    "'shoal mirror --overwrite' keeps the target in a snapshot and then replaces it";

}  // namespace shoal::api_internal::mirror

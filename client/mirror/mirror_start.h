// Before a mirror's round: whether the two directories belong together, and where it goes on from.
#pragma once

#include "client/mirror/mirror_history.h"

namespace shoal::api_internal::mirror {

// A plain value.
struct Start {
  uint64_t base = 0, base_copy = 0;  // the equal snapshots of the source and the target; 0: there are none
  std::vector<uint64_t> unfinished;  // the source's later ones, the newest first
  std::optional<Snapshot> orphan;    // the target's newest copy, if the source has lost that snapshot
  bool empty = false;                // the target has no names
};

// Makes the target if it is missing, locks it (Round::locked), and loads both histories. Errors: see MirrorOnce.
Task<Result<Start>> StartRound(Round& round, MirrorOptions options, History& source, History& target);

// Ends the messages of refusals.
inline constexpr std::string_view kOverwriteHint =
    "'shoal mirror --overwrite' keeps the target in a snapshot and then replaces it";

}  // namespace shoal::api_internal::mirror

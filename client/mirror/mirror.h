// Mirroring a directory to another cluster, for FileSystem::Mirror and `shoal mirror`.
//
// A round takes a snapshot of the source, plans what the target lacks (mirror_plan.h), and does that (mirror_apply.cc).
// Then it takes a snapshot of the target, which gets the name of the source's if a second plan finds nothing to do.
// The names of the snapshots (mirror_history.h) tell a round what earlier rounds have done.
#pragma once

#include "client/trees/tree_work.h"

namespace shoal::api_internal {

// One end of a mirror: the source or the target directory, and the connection to its cluster.
struct MirrorPlace {
  std::shared_ptr<Shared> shared;
  std::string path;
  std::string shown;  // the name of this source or target in messages
};

// The progress of one mirror round. Any thread may read it, except for `kept` and the failures, which only the round
// may access until it ends.
struct MirrorWork : TreeWork {
  enum class Step { kStarting, kWaiting, kComparing, kSending, kVerifying };
  std::atomic<Step> step{Step::kStarting};
  std::atomic<uint64_t> compared{0};  // names compared in the current step
  std::atomic<uint64_t> planned{0};   // the value that the counter TreeWork::files will reach when everything is sent
  std::vector<std::string> kept;      // target snapshots that preserve overwritten data; no round deletes them
};

// The settings of a mirror round.
struct MirrorOptions {
  bool overwrite = false;   // instead of failing with kNotEmpty or kStale, snapshot the target and overwrite it
  Duration timeout = 2s;    // how long to wait if another round has locked the target
  Duration keep = 7 * 24h;  // how long a mirrored snapshot is kept after a newer one supersedes it
};

// Runs one mirror round, and waits for it. Besides the engines' errors, it returns:
// - kNotEmpty: the target is not a copy of this source.
// - kStale: the target has something that the round would destroy.
// - kBusy: another round has locked the target.
// - kInvalidArgument: one directory is inside the other or in a snapshot, or the target is inside another mirror's.
// - kCorrupt: the verification has failed.
// - kIo: some files of the source can't be read; all others were copied.
Result<MirrorResult> MirrorOnce(const MirrorPlace& source, const MirrorPlace& target, MirrorOptions options,
                                const std::shared_ptr<MirrorWork>& work);

// Returns the time of the source snapshot that the target last copied completely, in nanoseconds since 1970, or 0 if
// there is none. If `source` is null, a copy of any source counts.
Result<int64_t> MirroredUntil(const MirrorPlace* source, const MirrorPlace& target);

}  // namespace shoal::api_internal

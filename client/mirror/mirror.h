// Mirroring a directory to another cluster, for FileSystem::Mirror and `shoal mirror`.
//
// A round takes a snapshot of the source, plans what the target lacks (mirror_plan.h), and does that (mirror_apply.cc).
// Then it takes a snapshot of the target, which gets the name of the source's if a second plan finds nothing to do.
// All that lasts between rounds is in the names of snapshots (mirror_history.h).
#pragma once

#include "client/trees/tree_work.h"

namespace shoal::api_internal {

// The source or the target. A plain value.
struct MirrorPlace {
  std::shared_ptr<Shared> shared;
  std::string path;
  std::string shown;  // in messages
};

// How far a round is. Any thread, but for `kept` and the failures, which belong to the round until that ends.
struct MirrorWork : TreeWork {
  enum class Step { kStarting, kWaiting, kComparing, kSending, kVerifying };
  std::atomic<Step> step{Step::kStarting};
  std::atomic<uint64_t> compared{0};  // names, in this step
  std::atomic<uint64_t> planned{0};   // what `files` will come to
  std::vector<std::string> kept;      // snapshots of the target with what was overwritten; no round deletes them
};

// A plain value.
struct MirrorOptions {
  bool overwrite = false;   // instead of kNotEmpty and kStale, the target is kept in a snapshot
  Duration timeout = 2s;    // with another round that has the target
  Duration keep = 7 * 24h;  // the target's copies, from when a later one has replaced them
};

// One round; waits for it. Besides the engines' errors:
//   kNotEmpty         the target is no copy of this source
//   kStale            the target has something that the round would destroy
//   kBusy             another round has the target
//   kInvalidArgument  one directory is in the other, or in a snapshot
//   kCorrupt          the verification has failed
//   kIo               some files of the source can't be read; all else has arrived
Result<MirrorResult> MirrorOnce(const MirrorPlace& source, const MirrorPlace& target, MirrorOptions options,
                                const std::shared_ptr<MirrorWork>& work);

// When the source was as the target's newest whole copy shows it, in nanoseconds since 1970; 0: there is none.
// Without a `source`, a copy of any counts.
Result<int64_t> MirroredUntil(const MirrorPlace* source, const MirrorPlace& target);

}  // namespace shoal::api_internal

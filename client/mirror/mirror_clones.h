// CloneFamilies: lets a mirror clone a file within the target, instead of sending it, if the source file is a clone of
// one that was already copied.
#pragma once

#include "client/mirror/mirror_plan.h"

namespace shoal::api_internal::mirror {

// Avoids sending cloned data twice. Source files whose shared chunks came from the same file form a family. The first
// member is sent, unless the last round already copied that origin file, and the others start as clones of the copy.
// Owner: the code that applies a plan; on the round's loop. No errors: if no clone is found, the file is sent as usual.
class CloneFamilies {
 public:
  // The result of Begin, to be passed to End. `baseline`, if set, names a source file that shares data with the file to
  // be sent, and its copy in the target, which can be cloned.
  struct Turn {
    Baseline baseline;
    InodeId leads;  // if set, the other files of this clone family wait until End is called
  };

  // `comparison` must outlive this object.
  CloneFamilies(Round& round, const Comparison& comparison)
      : round_(round), comparison_(comparison), ended_(round.loop) {}
  // Finds a file in the target from which the copy of `original` can be cloned; may wait until one is sent. `own` is
  // the file's version from the last mirror round, if any. If `original` still shares chunks with it, returns an empty
  // Turn.
  Task<Turn> Begin(const Item& original, Baseline own);
  // Wakes the clones that wait for this file. `sent` is the file and its new copy, or empty if sending failed.
  void End(const Turn& turn, Baseline sent);

 private:
  // A source directory as it was in the last round's snapshot, and its copy in the target.
  struct CopiedDirectory {
    InodeId copy;
    // For each entry, maps the metaserver's inode number to the name and to the inode number in the snapshot.
    std::unordered_map<InodeId, std::pair<std::string, InodeId>> names;
  };

  Task<Result<bool>> SharesChunks(InodeId file, InodeId other);
  Task<Result<Baseline>> FindCopied(InodeId origin, InodeId directory);
  Task<Result<const CopiedDirectory*>> ReadCopied(InodeId directory);

  Round& round_;
  const Comparison& comparison_;
  // For each file from which clones were made, one of those related source files and its copy in the target. The value
  // is empty while the first of them is still being sent.
  std::unordered_map<InodeId, Baseline> families_;
  std::unordered_map<InodeId, CopiedDirectory> directories_;
  Semaphore reading_{round_.loop, 1};
  WaitList ended_;
};

}  // namespace shoal::api_internal::mirror

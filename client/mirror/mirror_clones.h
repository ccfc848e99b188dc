// CloneFamilies: finds for a new or replaced file of a mirror's source a clone of it that the target has already.
#pragma once

#include "client/mirror/mirror_plan.h"

namespace shoal::api_internal::mirror {

// Files whose shared chunks began in one file are a family. The first of them is sent, unless the last round has copied
// that file, and the others begin as its clones. Owner: who applies a plan; on the round's loop. No errors: without
// a baseline, a file is just sent.
class CloneFamilies {
 public:
  // A plain value.
  struct Turn {
    Baseline baseline;
    InodeId leads;  // the family that waits until End is called
  };

  // `comparison` outlives it.
  CloneFamilies(Round& round, const Comparison& comparison)
      : round_(round), comparison_(comparison), ended_(round.loop) {}
  // `own`: what the last round had in its place, if anything. A file that still shares chunks with that gets no others.
  Task<Turn> Begin(const Item& original, Baseline own);
  // `sent`: none after a failure.
  void End(const Turn& turn, Baseline sent);

 private:
  // A directory in the last round's snapshots. A plain value.
  struct CopiedDirectory {
    InodeId copy;
    std::unordered_map<InodeId, std::pair<std::string, InodeId>> names;  // by Item::origin; with Item::inode
  };

  Task<Result<bool>> SharesChunks(InodeId file, InodeId other);
  Task<Result<Baseline>> FindCopied(InodeId origin, InodeId directory);
  Task<Result<const CopiedDirectory*>> ReadCopied(InodeId directory);

  Round& round_;
  const Comparison& comparison_;
  std::unordered_map<InodeId, Baseline> families_;  // without a baseline: its first file is on its way
  std::unordered_map<InodeId, CopiedDirectory> directories_;
  Semaphore reading_{round_.loop, 1};
  WaitList ended_;
};

}  // namespace shoal::api_internal::mirror

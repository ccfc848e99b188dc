// Decides which replicas a recovery keeps and which it copies from: a pure function of their servers' answers to the
// request to stop writes (the freeze).
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace shoal::meta {

// What a recovery knows about one replica of the chunk.
struct MemberFacts {
  enum class Answer {
    kFrozen,
    kBad,       // its own server reports the replica as unusable
    kStuck,     // its server lives, and has given no answer
    kJustDied,  // its server died moments ago, as all do in a power cut
    kAway,      // its server is dead, and within its grace period
    kGone,      // its server is dead beyond its grace period, but may still return
    kRemoved,   // its server was removed, and may not return
  };
  Answer answer = Answer::kFrozen;
  bool starved = false;    // its server can't open files
  bool restarted = false;  // its server was started since the chunk was made
  bool lagging = false;    // it has missed a recovery
  bool verified = false;   // it missed a recovery, but has the same checksums as the replicas that took part
  bool newer = false;      // it has writes that the others lack despite their versions: see IsNewerThanRestored
  bool fenced = false;     // a writing client was locked out by a recovery that this replica missed
  bool impaired = false;   // its server runs, but others cannot use it
  bool disk_down = false;  // one of its server's disks has failed, or is not mounted
  // True if a power cut would explain this replica being missing or unreadable: the chunk is not synced, and the
  // server's data directories have not been replaced or rolled back since the chunk was created.
  bool perishable = false;
  uint64_t apart = 0;  // bit i: its server and that of replica i can't connect to each other
  // The fields below come from the server's FreezeReplicaResponse, and are valid for kFrozen. If `verified` is set,
  // `suspect` and `in_doubt` are false.
  bool exists = true;
  bool suspect = false;
  bool torn = false;  // if set, `suspect` is false
  bool in_doubt = false;
  bool rebooted = false;
  bool damaged = false;
  bool known = true;
  bool failed = false;
  bool full = false;
  uint32_t version = 1;
  uint64_t applied = 0;
  std::optional<uint64_t> digest{};
};

// A recovery's decision: whether to proceed or wait, which replica to copy from, and which replicas stay.
struct RollCall {
  enum class Verdict {
    kRaise,      // all that stay are made equal to the source
    kPlaceAnew,  // no write was ever acknowledged: there is nothing to copy
    // With the verdicts below, the recovery cannot proceed now:
    kStuck,             // `awaited` has to answer, or to die
    kNoReplica,         // no replica is reachable
    kAwaitFirstWrites,  // `awaited` may have the first writes, which the others may have lost
    kAwaitUnsynced,     // the absent replicas in `awaited` may have unsynced writes that the live ones lost
    kAwaitSynced,       // `awaited` may have synced writes that the others lack
    kAwaitCurrent,      // the others missed a recovery; readers may have seen unacknowledged writes only `awaited` has
    kAwaitWitness,      // `awaited` can tell whether bad blocks of the source are half-written or corrupt
  };
  enum class Role { kStays, kDead, kBad, kMissing, kFailed, kStarved, kImpaired, kApart };

  Verdict verdict = Verdict::kNoReplica;
  size_t source = 0;
  size_t awaited = 0;
  std::vector<Role> roles;  // one per replica, in the order of the input
  bool doubtful = false;    // acknowledged writes may be lost
  bool may_be_old = false;  // the source may be an old copy, so even synced writes may be lost
  // A block of the source that fails its checksum could be corrupt rather than half-written, and an absent replica can
  // tell which.
  bool await_others = false;
  // A block of the source that fails its checksum stays unreadable: no other replica can confirm that it is merely
  // half-written, and there is too little evidence of a power cut.
  bool refuse_torn = false;
};

// Chooses a recovery's source (the replica that the others are made equal to) and the replicas that stay.
//
// A write is acknowledged when all replicas have it. So a replica has all acknowledged writes unless it is suspect (may
// be an old copy) or in doubt (may have lost unsynced writes), and such a complete replica is preferred. A replica in
// doubt is the source only when no server has just died. One that may be old is the source only when all others have
// been compared with it or their servers are removed, because a missing or unreadable replica may return with its disk,
// as one on a dead server may. A replica that missed a recovery and is not verified may be old after a power cut. If
// readers may have seen writes that it lacks, the recovery waits out the dead servers' grace period. Among equals,
// agreement with other replicas counts more than the order of the write chain. A restarted replica also counts as in
// doubt if two others agree with each other and have applied more writes.
//
// A replica is excluded when it is dead, bad or missing, or when its disk has failed and another is as good. One whose
// server is out of descriptors, unusable for others, or unable to connect to the source is excluded only if
// `min_copies` others stay. One on a full disk stays, to keep the data until enough others have the new version.
//
// `written`: the chunk's first write was committed.
// `accept_old`: the operator gives up missing or unreadable replicas, except on servers that have a failed disk.
RollCall CallRoll(std::span<const MemberFacts> members, bool written, uint32_t min_copies, bool accept_old = false);

}  // namespace shoal::meta

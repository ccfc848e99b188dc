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
    kBad,       // the replica's server reports it as unusable
    kStuck,     // the server is not declared dead, but has not answered the request to stop writes
    kJustDied,  // the server died moments ago, perhaps in a cluster-wide power cut, and may be right back
    kAway,      // the server is dead, but not yet for so long that its chunks are copied elsewhere
    kGone,      // the server has been dead for so long that its chunks are copied elsewhere, but may still return
    kRemoved,   // the server was removed from the cluster, and is not allowed to return
  };
  Answer answer = Answer::kFrozen;
  bool starved = false;    // its server can't open files
  bool restarted = false;  // the replica's server has restarted since the chunk was created
  bool lagging = false;    // the replica was absent from an earlier recovery, so it has an older version
  bool verified = false;   // it missed a recovery, but has the same checksums as the replicas that took part
  // The replica has writes made after the backup from which the metadata was restored. So it is preferred as the
  // source, even if other replicas have a higher version (IsNewerThanRestored).
  bool newer = false;
  // A recovery that this replica missed locked out a writing client, which won't resend its unacknowledged writes.
  bool fenced = false;
  bool impaired = false;   // its server runs, but others cannot use it
  bool disk_down = false;  // one of its server's disks has failed, or is not mounted
  // True if a power cut would explain this replica being missing or unreadable: the chunk is not synced, and the
  // server's data directories have not been replaced or rolled back since the chunk was created.
  bool perishable = false;
  // Bit i is set if this replica's server and the server of the chunk's replica i can't connect to each other.
  uint64_t partitioned = 0;
  // The fields below are the server's answer to the request to stop writes (FreezeReplicaResponse), and are valid only
  // for kFrozen. `suspect`: the replica may be an old copy. `in_doubt`: it may have lost unsynced writes. Both are
  // false if `verified` is set.
  bool exists = true;
  bool suspect = false;
  // Some blocks fail their checksums, and may be either half-written or corrupt. That alone does not set `suspect`.
  bool torn = false;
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
    kRaise,      // proceed: the remaining replicas get a new version, and the content of replica `source`
    kPlaceAnew,  // no write was committed and no answering server has data, so place new, empty replicas
    // With the verdicts below, the recovery cannot proceed now:
    kStuck,      // wait until the server of replica `awaited` answers or is declared dead
    kNoReplica,  // no replica is reachable
    // The answering servers have no data, but may have lost it in a restart; wait for replica `awaited`.
    kAwaitFirstWrites,
    kAwaitUnsynced,  // the live replicas may have lost unsynced writes; wait for replica `awaited`, which may have them
    // The live replicas may be old copies; wait for replica `awaited`, which may have later, synced writes.
    kAwaitSynced,
    // The live replicas missed a recovery. Wait for replica `awaited`, which took part in it: it may have
    // unacknowledged writes that readers have already seen.
    kAwaitCurrent,
    // Blocks of the source replica fail their checksums. Wait for replica `awaited`, to tell by comparison whether they
    // are half-written or corrupt.
    kAwaitWitness,
    kAwaitRetired,  // like kAwaitWitness, but wait for a retired replica, which is none of the members
  };
  enum class Role { kStays, kDead, kBad, kMissing, kFailed, kStarved, kImpaired, kPartitioned };

  Verdict verdict = Verdict::kNoReplica;
  size_t source = 0;
  size_t awaited = 0;
  std::vector<Role> roles;  // one per replica, in the order of the input
  bool doubtful = false;    // the source replica may lack acknowledged writes, or there is no source
  bool may_be_old = false;  // the source may be an old copy, so even synced writes may be lost
  // If a block of the source replica fails its checksum, wait for an absent replica: only a comparison with it can tell
  // whether the block is corrupt or merely half-written.
  bool await_others = false;
  // If a block of the source replica fails its checksum, treat it as corrupt instead of accepting it as half-written.
  // Set only if no other replica is left to compare with, and the source's machine has not rebooted.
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
// `retired_absent`: a retired replica can't be reached now. It may have blocks that are damaged on the source.
RollCall CallRoll(std::span<const MemberFacts> members, bool written, uint32_t min_copies, bool accept_old = false,
                  bool retired_absent = false);

}  // namespace shoal::meta

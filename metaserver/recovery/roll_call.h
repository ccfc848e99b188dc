// Which replicas count in a recovery: a pure function of what their servers have answered to the freeze.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace shoal::meta {

// What is known of one replica of the chunk's record. A plain value.
struct MemberFacts {
  enum class Answer {
    kFrozen,
    kBad,       // the replica is unusable, by its own server's word
    kStuck,     // its server lives, and has given no answer
    kJustDied,  // ... has died moments ago, as all do in a power cut
    kAway,      // ... is dead, and within its grace period
    kGone,      // ... is dead for longer, and may return all the same
    kRemoved,   // ... may not return
  };
  Answer answer = Answer::kFrozen;
  bool starved = false;    // its server can't open files
  bool restarted = false;  // its server was started since the chunk was made
  bool lagging = false;    // it has missed a recovery
  bool verified = false;   // it lags, but its checksum table equals that of the replicas that were raised
  bool newer = false;      // it has writes that the others lack despite their versions: see IsNewerThanRestored
  bool fenced = false;     // it lags, and a recovery that it has missed has fenced a writer
  bool impaired = false;   // its server does not get its work done
  bool disk_down = false;  // one of its server's disks has failed, or is not mounted
  // If it is missing or unreadable, a power cut explains that: the chunk is not synced, and its server has had the same
  // data directories, in no older state, since the chunk was made.
  bool perishable = false;
  uint64_t apart = 0;  // bit i: it and member i can't connect to each other
  // Of a frozen one: see FreezeReplicaResponse. One that is verified is neither suspect nor in doubt.
  bool exists = true;
  bool suspect = false;
  bool torn = false;  // and then not suspect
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

// What a recovery does with its members. A plain value.
struct RollCall {
  enum class Verdict {
    kRaise,      // all that stay are made equal to the source
    kPlaceAnew,  // no write was ever acknowledged: there is nothing to copy
    // Nothing is raised now:
    kStuck,             // `awaited` has to answer, or to die
    kNoReplica,         // none is within reach
    kAwaitFirstWrites,  // `awaited` may have the first writes, which the others may have lost
    kAwaitUnsynced,     // `awaited` may have writes that were not synced, and that the others may have lost
    kAwaitSynced,       // `awaited` may have synced writes that the others lack
    kAwaitCurrent,      // the others lag, and readers may have seen unacknowledged writes that only `awaited` has
    kAwaitWitness,      // `awaited` can tell whether blocks of the source are torn or damaged
  };
  enum class Role { kStays, kDead, kBad, kMissing, kFailed, kStarved, kImpaired, kApart };

  Verdict verdict = Verdict::kNoReplica;
  size_t source = 0;
  size_t awaited = 0;
  std::vector<Role> roles;  // by member
  bool doubtful = false;    // acknowledged writes may be lost
  bool may_be_old = false;  // synced ones too: nothing vouches for the source
  // A block of the source that matches no checksum may as well be damaged as torn, and an absent member can tell.
  bool await_others = false;
  // Nobody can tell, and too little speaks for a power cut: such a block stays unreadable.
  bool refuse_torn = false;
};

// A write is acknowledged when all members have it. So every replica that is neither suspect nor in doubt has all of
// them, and one of those is the source if there is one. One that is in doubt is the source only when no server has just
// died. One that may be old is the source only when all others have been compared with it, or their servers are
// removed: a replica that is missing or unreadable may return with its disk, as one on a dead server may. One that lags
// and is not verified may be old after a power cut. If readers may have seen writes that it lacks, it waits out the
// grace period. Among equals, replicas that agree with each other count more than the order of the chain.
// A restarted one also counts as in doubt if two others agree with each other and have applied more writes.
//
// A member is left out when it is dead, bad or missing, or when its disk has failed and another is as good. One that is
// starved, impaired, or apart from the source, is left out only while `min_copies` others stay. A full one stays: it
// has the data until enough others have been raised.
//
// `written`: the chunk's first write was committed.
// `accept_old`: the operator gives up the replicas that servers with no failed disk can't show.
RollCall CallRoll(std::span<const MemberFacts> members, bool written, uint32_t min_copies, bool accept_old = false);

}  // namespace shoal::meta

// JudgeCopies: decides which copy of a chunk to trust, or which absent one may be better and is worth waiting for.
// Recoveries act on its verdict, and the reports of `fsck` and the census predict it. Pure: no clock, socket or disk.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace shoal::meta {

// Which of the chunk's writes a copy is sure to have, from the fewest to all.
enum class Holds : uint8_t {
  kNothingSinceRestart,  // its server has no file for it, but has restarted, and may have lost the first writes
  kNothing,              // its server has no file for it, which proves that no write was acknowledged
  kUnknown,              // it may be an old copy
  kUnproven,             // only its file's timestamps suggest an old copy, and a harmless chown changes those too
  kUnchanged,            // it is from a snapshot of its disk, but one that was taken after the chunk's last write
  kSynced,               // its disk has lost power, and perhaps the unsynced writes
  kCached,               // its server was killed; the unsynced writes should have survived in the page cache
  kAll,
};

constexpr bool IsSuspect(Holds holds) { return holds >= Holds::kUnknown && holds <= Holds::kUnchanged; }
constexpr bool IsInDoubt(Holds holds) { return holds >= Holds::kUnknown && holds != Holds::kAll; }

// What is known of one copy of a chunk, be it a current, a lagging or a retired replica.
struct Copy {
  // Whether the copy can be examined, and if not, why. From kPerished to kDiskMissing, its server runs, but the copy is
  // missing or unreadable.
  enum class Presence : uint8_t {
    kAnswers,
    kStuck,        // its server is not declared dead, but has not answered
    kPerished,     // a power cut explains its loss: it was never synced, and its disk has not been replaced since
    kUnusable,     // nothing explains its loss
    kDiskMissing,  // one of its server's disks has failed, or is not mounted
    kJustDied,     // its server died moments ago, perhaps in a cluster-wide power cut, and may be right back
    kAway,         // its server is dead, but not yet for so long that its chunks are copied elsewhere
    kGone,         // its server has been dead for longer, but may still return
    kRemoved,      // its server was removed from the cluster, and is not allowed to return
  };
  // What it means that the copy has missed a recovery, if it has.
  enum class Lag : uint8_t {
    kNone,
    kVerified,    // nothing: it has the same checksums as the copies that took part
    kUnverified,  // it lacks what a power cut has taken since, although that recovery synced it on the others
    kFenced,      // it may also lack unacknowledged writes that readers have seen, and that nobody will resend
    kRetired,     // it has left the chunk, and can only supply blocks whose checksums are known
  };
  // What its server finds wrong with its blocks.
  struct Blocks {
    bool torn = false;     // some fail their checksums, and are either half-written or corrupt
    bool damaged = false;  // some are corrupt
  };
  // What makes it a poor member of a write chain. That breaks ties, and says nothing about its content.
  struct Fitness {
    bool failed = false;    // its disk has failed
    bool full = false;      // its disk takes no new data
    bool starved = false;   // its server can't open files
    bool impaired = false;  // its server runs, but others cannot use it
    // Bit i is set if its server and the server of the chunk's copy i can't connect to each other.
    uint64_t partitioned = 0;
  };
  // How far it has come, for comparison with the other copies.
  struct Progress {
    // It has writes made after the backup from which the metadata was restored. That counts more than the version.
    bool newer = false;
    uint32_t version = 1;
    uint64_t applied = 0;              // the number of its last write under that version
    bool exact = true;                 // if false, its server has restarted, and `applied` is what it had noted last
    std::optional<uint64_t> digest{};  // of its checksum table
  };

  Presence presence = Presence::kAnswers;
  Holds holds = Holds::kAll;  // `holds`, `blocks` and `progress` count only with Presence::kAnswers
  Lag lag = Lag::kNone;
  Blocks blocks{};
  Fitness fitness{};
  Progress progress{};
};

// What JudgeCopies needs to know about the chunk itself.
struct ChunkTerms {
  bool written = true;  // its first write was committed
  uint32_t min_copies = 1;
  // The chunk was first written so shortly before all its servers crashed that they may not have synced it at all.
  bool fresh = false;
  // The operator accepts a copy that may be old, and gives up missing or unreadable ones, except on a missing disk.
  bool accept_old = false;
};

// Whether a recovery can proceed, which copy the others are made equal to, and which copies stay.
struct CopyVerdict {
  enum class Outcome : uint8_t {
    kRaise,         // the copies that stay get a new version, and the content of `source`
    kPlaceAnew,     // no server has data, and none can have had synced data, so place new, empty replicas
    kWait,          // wait for the copy `awaited`, which may have what the others `lack`
    kNeedsConsent,  // the best copy may be old, and no better one can return; only the operator may accept it
    kNoCopy,        // no copy is within reach
  };
  enum class Lack : uint8_t {
    kAnswer,          // a server that may still serve has not stopped writes
    kFirstWrites,     // the answering servers have no data, but may have lost it in a restart
    kUnsyncedWrites,  // the source is in doubt
    kSeenWrites,      // the source has missed a recovery that locked out a writer
    kSyncedWrites,    // the source may be an old copy
    kWitness,         // only a comparison can tell whether blocks of the source are half-written or corrupt
  };
  enum class Role : uint8_t { kStays, kDead, kUnusable, kFailed, kStarved, kImpaired, kPartitioned };

  Outcome outcome = Outcome::kNoCopy;
  Lack lack = Lack::kAnswer;
  size_t source = 0;
  size_t awaited = 0;
  std::vector<Role> roles;  // one for each copy, in the order of the input
  bool doubtful = false;    // the source may lack acknowledged writes, or there is no source
  bool may_be_old = false;  // the source may be an old copy, so even synced writes may be lost
  // What to do with a block of the source that fails its checksum, in a region that was being written.
  enum class Mismatch : uint8_t {
    kAccept,        // take it as half-written, unless another copy has it intact
    kAwaitWitness,  // wait for an absent copy
    kRefuse,        // treat it as corrupt
  };
  Mismatch mismatch = Mismatch::kAccept;
};

// A write is acknowledged when all replicas have it, so the copy that holds the most is the source. Among equals,
// agreement with other copies counts more than the order of the write chain. If the source may lack something, an
// absent copy may be better; IsWorthAwaiting in judge.cc says for how long each lack is worth waiting.
//
// A copy is excluded when it is dead, unreadable or missing, or when its disk has failed and another is as good. One
// whose server is out of descriptors, unusable for others, or unable to connect to the source is excluded only if
// `min_copies` others stay. One on a full disk stays, to keep the data until enough others have the new version.
CopyVerdict JudgeCopies(std::span<const Copy> copies, const ChunkTerms& chunk);

}  // namespace shoal::meta

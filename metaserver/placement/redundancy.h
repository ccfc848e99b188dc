// Redundancy: counts a chunk's replicas by health, to decide whether it can be read, written or needs repair. Pure: no
// clock, socket, disk or allocation.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>

#include "common/proto/record.pb.h"
#include "metaserver/placement/replica_list.h"

namespace shoal::meta {

// The state of a replica's server, from the best to the worst.
enum class Presence : uint8_t {
  kLive,
  kSuspect,  // the server does not answer, but its lease may not have expired, so it may still serve
  kDead,     // down, but expected back: only briefly absent so far, or in maintenance
  kGone,     // down for so long that its replicas are replaced, though it may still return
  kRemoved,  // removed from the cluster, and not allowed to return
};

// The state of a replica's data, from the best to the worst.
enum class Integrity : uint8_t {
  kGood,
  kDamaged,  // some blocks are corrupt; the replica can be repaired in place
  kBad,      // the whole replica is unusable, and has to be replaced
};

// The state of one replica's server and of its data.
struct ReplicaFacts {
  Presence presence = Presence::kLive;
  Integrity integrity = Integrity::kGood;

  bool good() const { return presence == Presence::kLive && integrity == Integrity::kGood; }
};

// Counts the replicas of one chunk by health. The results depend on which facts the caller supplies:
//
//   AsRecorded                    No facts: every replica in the record counts.
//   Chunkservers::RedundancyOf    The servers' states. Used where a bad replica counts until a recovery has removed it
//                                 from the record, as when deciding whether the chunk is writable.
//   the same with KnownDamage,    The servers' states, and which replicas are bad. Used, for example, for reports and
//   ClusterHealth::RedundancyOf   before a surplus copy is given up.
//
// A caller may also supply hypothetical facts, such as for servers that are about to be stopped. A lagging replica (one
// that missed a recovery) never counts for more than one on a server that is gone. For an erasure-coded chunk, the
// parts are counted in place of replicas.
class Redundancy {
 public:
  // `facts_of` gives the ReplicaFacts of a pb::ReplicaRecord.
  template <typename FactsOf>
  Redundancy(const pb::ChunkRecord& record, FactsOf facts_of) : Redundancy(record) {
    for (const pb::ReplicaRecord& replica : PiecesOf(record)) {
      ReplicaFacts facts = facts_of(replica);
      if (Lags(replica)) {
        ++lagging_;
        can_catch_up_ |= facts.presence <= Presence::kSuspect && facts.integrity != Integrity::kBad;
        facts.presence = std::max(facts.presence, Presence::kGone);
      }
      ++counts_[static_cast<size_t>(facts.presence)][static_cast<size_t>(facts.integrity)];
    }
  }
  static Redundancy AsRecorded(const pb::ChunkRecord& record) {
    return {record, [](const pb::ReplicaRecord&) { return ReplicaFacts(); }};
  }

  uint32_t wanted() const { return wanted_; }  // Returns how many replicas or parts the chunk should have; at least 1.
  // Returns how many are needed to read the chunk: one replica, or k erasure-coded parts.
  uint32_t needed() const { return needed_; }
  uint32_t recorded() const { return recorded_; }
  // Returns the number of recorded replicas that are not lagging, that is, have not missed a recovery.
  uint32_t current() const { return recorded_ - lagging_; }
  // Returns the number of up-to-date replicas whose servers are live, or silent but not yet declared dead.
  uint32_t present() const { return On(Presence::kSuspect); }
  // Returns the number of undamaged, up-to-date replicas on live servers.
  uint32_t good() const { return AtLeast(Presence::kLive, Integrity::kGood); }
  // Returns the number of up-to-date replicas on live servers that are good or have only some damaged blocks.
  uint32_t serving() const { return AtLeast(Presence::kLive, Integrity::kDamaged); }
  // Returns the number of up-to-date replicas that are intact or repairable, on servers that are up or expected back.
  uint32_t expected() const { return AtLeast(Presence::kDead, Integrity::kDamaged); }
  // Returns the number of intact or repairable replicas on servers that have not been removed from the cluster. With
  // fewer than needed(), the chunk is lost.
  uint32_t remaining() const { return AtLeast(Presence::kGone, Integrity::kDamaged); }
  // Returns how many more servers may fail with the chunk still readable. Negative if too few good replicas are left.
  int tolerance() const { return static_cast<int>(good()) - static_cast<int>(needed_); }

  // Returns whether live servers have enough replicas or parts to read the chunk, though some blocks may be damaged.
  bool readable() const { return serving() >= needed_; }
  // Returns whether a recovery of the chunk can be attempted: servers that are not declared dead have enough intact or
  // repairable replicas to read it, or an outdated replica that can be brought up to date.
  bool recoverable() const { return AtLeast(Presence::kSuspect, Integrity::kDamaged) >= needed_ || can_catch_up_; }
  // Returns whether some replica that missed a recovery can now be brought up to date: its server is not dead, and its
  // data is intact or repairable.
  bool can_catch_up() const { return can_catch_up_; }
  // Returns whether some up-to-date replica's server is down or silent, but expected back.
  bool awaits_server() const { return On(Presence::kDead) > On(Presence::kLive); }

  // Whether the chunk can be written. A write goes through all replicas, and needs at least `min_copies` of them.
  enum class Writable {
    kYes,
    // A recovery must first update or exclude the replicas that missed a recovery or whose servers are dead; or the
    // chunk is erasure-coded and must first be turned back into replicas.
    kAfterRecovery,
    kAfterRepair,  // fewer than `min_copies` replicas are up to date, so repair must add some first
  };
  Writable writable(uint32_t min_copies) const {
    if (needed_ > 1 || present() < current() || can_catch_up_) return Writable::kAfterRecovery;
    if (current() < min_copies) return Writable::kAfterRepair;
    return lagging_ > 0 ? Writable::kAfterRecovery : Writable::kYes;
  }

  // Returns how many copies repair has to make. Replicas on servers that are expected back do not count as missing.
  uint32_t missing() const { return wanted_ - std::min(wanted_, expected()); }
  // Returns whether adding one more copy will drop other replicas from the chunk's record, namely those that missed a
  // recovery or whose servers are not expected back. True if there are such replicas and at most one copy is missing.
  bool next_copy_displaces() const { return missing() <= 1 && On(Presence::kDead) < recorded_; }

  // Returns the number of recorded replicas beyond the wanted number, whatever their health.
  uint32_t surplus() const { return recorded_ - std::min(recorded_, wanted_); }
  // Returns whether a surplus replica can be deleted now: the wanted number of good ones exists, and no replica is on a
  // silent server, for which writers would have to wait.
  bool trimmable() const { return surplus() > 0 && good() >= wanted_ && On(Presence::kSuspect) == On(Presence::kLive); }
  // Returns whether a replica in the given state can be deleted now, leaving the wanted number of good ones.
  bool MayGo(ReplicaFacts replica) const { return trimmable() && good() - replica.good() >= wanted_; }

 private:
  explicit Redundancy(const pb::ChunkRecord& record)
      : wanted_(IsCoded(record) ? record.coding().k() + record.coding().m() : std::max(1u, record.copies())),
        needed_(std::max(1u, record.coding().k())),
        recorded_(static_cast<uint32_t>(PiecesOf(record).size())) {}

  // Returns the number of replicas whose server state and data state are both at least as good as the arguments.
  uint32_t AtLeast(Presence presence, Integrity integrity) const {
    uint32_t n = 0;
    for (size_t p = 0; p <= static_cast<size_t>(presence); ++p) {
      for (size_t i = 0; i <= static_cast<size_t>(integrity); ++i) n += counts_[p][i];
    }
    return n;
  }
  // Returns the number of replicas, whatever the state of their data, whose server state is `presence` or better.
  uint32_t On(Presence presence) const { return AtLeast(presence, Integrity::kBad); }

  uint32_t wanted_, needed_, recorded_;
  uint32_t lagging_ = 0;
  bool can_catch_up_ = false;
  std::array<std::array<uint32_t, 3>, 5> counts_{};  // number of replicas, indexed by Presence and Integrity
};

}  // namespace shoal::meta

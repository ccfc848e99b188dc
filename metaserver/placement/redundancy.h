// Redundancy: what the replicas of one chunk amount to. Pure: no clock, socket, disk or allocation.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>

#include "common/proto/record.pb.h"
#include "metaserver/placement/replica_list.h"

namespace shoal::meta {

// Of a replica's server, from the best to the worst.
enum class Presence : uint8_t {
  kLive,
  kSuspect,  // it does not answer, but may still serve under its lease
  kDead,     // it is expected back: its grace period or its maintenance is not over
  kGone,     // it is not, though it may return
  kRemoved,  // it may not return
};

// Of a replica's bytes, from the best to the worst.
enum class Integrity : uint8_t {
  kGood,
  kDamaged,  // in places: it is healed where it is
  kBad,      // it is of no use, and has to be replaced
};

// What is known of one replica. A plain value.
struct ReplicaFacts {
  Presence presence = Presence::kLive;
  Integrity integrity = Integrity::kGood;

  bool good() const { return presence == Presence::kLive && integrity == Integrity::kGood; }
};

// Each question has one meaning. Callers differ in the facts that they give:
//
//   AsRecorded                    none: every replica of the record counts.
//   Chunkservers::RedundancyOf    how the servers are. Grants, cuts, repairs and drops go by this: for them a bad
//                                 replica counts until a recovery has left it out of the record.
//   the same with KnownDamage,    that, and which replicas are bad. Reports go by this, and so does whatever gives
//   ClusterHealth::RedundancyOf   up a copy.
//
// Other facts answer "what if", as for servers that are about to be stopped. Whatever the facts, a replica that lags
// counts no more than one on a server that is gone. Of a coded chunk the parts are counted in place of replicas.
// A plain value.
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

  uint32_t wanted() const { return wanted_; }  // at least 1
  uint32_t needed() const { return needed_; }  // to read: one replica, or k parts
  uint32_t recorded() const { return recorded_; }
  // Those of them that do not lag.
  uint32_t current() const { return recorded_ - lagging_; }
  // Those of these whose servers are not dead.
  uint32_t present() const { return On(Presence::kSuspect); }
  // Good replicas on live servers.
  uint32_t good() const { return AtLeast(Presence::kLive, Integrity::kGood); }
  // Those, and the ones there that are damaged in places.
  uint32_t serving() const { return AtLeast(Presence::kLive, Integrity::kDamaged); }
  // Replicas that serve, or are expected to again.
  uint32_t expected() const { return AtLeast(Presence::kDead, Integrity::kDamaged); }
  // Replicas that may ever serve. With fewer than needed the chunk is lost.
  uint32_t remaining() const { return AtLeast(Presence::kGone, Integrity::kDamaged); }
  // How many more servers may fail. Negative: the good ones are too few already.
  int tolerance() const { return static_cast<int>(good()) - static_cast<int>(needed_); }

  // Live servers have it, though some blocks may be damaged there.
  bool readable() const { return serving() >= needed_; }
  // A recovery has a replica to ask or to wait for.
  bool recoverable() const { return AtLeast(Presence::kSuspect, Integrity::kDamaged) >= needed_ || can_catch_up_; }
  // The server of a replica that lags is back.
  bool can_catch_up() const { return can_catch_up_; }
  // The server of some replica is not live, and is expected back.
  bool awaits_server() const { return On(Presence::kDead) > On(Presence::kLive); }

  // A write goes through all replicas, and needs `min_copies` of them.
  enum class Writable {
    kYes,
    kAfterRecovery,  // replicas that lag, or whose servers are dead, have to be raised or left out first; or
                     // it has to be thawed
    kAfterRepair,    // there are too few replicas
  };
  Writable writable(uint32_t min_copies) const {
    if (needed_ > 1 || present() < current() || can_catch_up_) return Writable::kAfterRecovery;
    if (current() < min_copies) return Writable::kAfterRepair;
    return lagging_ > 0 ? Writable::kAfterRecovery : Writable::kYes;
  }

  // Copies that have to be made. Those on servers that are expected back are not missing.
  uint32_t missing() const { return wanted_ - std::min(wanted_, expected()); }
  // With one more copy nothing is missing, and those on servers that are gone have to leave the record.
  bool next_copy_displaces() const { return missing() <= 1 && On(Presence::kDead) < recorded_; }

  // Replicas beyond the wanted number, whatever they are worth.
  uint32_t surplus() const { return recorded_ - std::min(recorded_, wanted_); }
  // Some of the surplus can go now: as many good ones as wanted stay, and writers would wait for no suspect server.
  bool trimmable() const { return surplus() > 0 && good() >= wanted_ && On(Presence::kSuspect) == On(Presence::kLive); }
  // Whether one of the replicas, of which this is known, can go now.
  bool MayGo(ReplicaFacts replica) const { return trimmable() && good() - replica.good() >= wanted_; }

 private:
  explicit Redundancy(const pb::ChunkRecord& record)
      : wanted_(IsCoded(record) ? record.coding().k() + record.coding().m() : std::max(1u, record.copies())),
        needed_(std::max(1u, record.coding().k())),
        recorded_(static_cast<uint32_t>(PiecesOf(record).size())) {}

  // Replicas that are no worse than this in either respect.
  uint32_t AtLeast(Presence presence, Integrity integrity) const {
    uint32_t n = 0;
    for (size_t p = 0; p <= static_cast<size_t>(presence); ++p) {
      for (size_t i = 0; i <= static_cast<size_t>(integrity); ++i) n += counts_[p][i];
    }
    return n;
  }
  // Replicas of any integrity on servers that are no worse than this.
  uint32_t On(Presence presence) const { return AtLeast(presence, Integrity::kBad); }

  uint32_t wanted_, needed_, recorded_;
  uint32_t lagging_ = 0;
  bool can_catch_up_ = false;
  std::array<std::array<uint32_t, 3>, 5> counts_{};  // by Presence and Integrity
};

}  // namespace shoal::meta

// Judges how safe a chunk is, from its record and a snapshot of the state of servers and replicas.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/proto/check.pb.h"
#include "metaserver/placement/judge.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/txn/policy_table.h"

namespace shoal::meta {

// Converts `pieces` replicas or erasure-coded parts, of which a read needs `needed`, into the number of plain replicas
// that would survive as many failures.
inline uint32_t AsCopies(uint32_t pieces, uint32_t needed) { return pieces < needed ? 0 : pieces - needed + 1; }

// A snapshot of the servers' state and of the known bad replicas, for judging the safety of chunks. Create it on the
// namespace thread; any thread can then use it.
class ClusterHealth {
 public:
  // `policies` is used only to decide how many erasure-coded parts of a chunk one rack may hold.
  ClusterHealth(const Chunkservers& servers, const KnownDamage& damage, PolicyTable policies = {});
  // Returns a snapshot without servers or bad replicas, which is cheap even in a large cluster. It can judge only the
  // chunks that are then passed to Include.
  static ClusterHealth OfSomeChunks(const Chunkservers& servers, PolicyTable policies);
  void Include(const Chunkservers& servers, const KnownDamage& damage, ChunkId chunk, const pb::ChunkRecord& record);
  // Adds a bad replica to the snapshot. Lets a caller load a long list later, instead of passing it to the constructor.
  // Any thread.
  void AddBad(InstanceId instance, const BadCopy& copy);

  ReplicaCondition StateOf(const pb::ReplicaRecord& replica) const;
  Redundancy RedundancyOf(const pb::ChunkRecord& record) const;
  // Returns whether each good replica is on a server that reports some replicas as possibly old copies. Only that
  // server knows which ones, so this chunk's may be among them. False for an erasure-coded chunk.
  bool MayAllBeOld(const pb::ChunkRecord& record) const;
  // Returns how safe the chunk is. A chunk that was never written is SAFE, since it is all zeros. A chunk is LOST even
  // if only one of its blocks has no good copy.
  pb::Safety Judge(ChunkId chunk, const pb::ChunkRecord& record) const;
  // The numbers of racks and hosts that hold a chunk's good, live copies, and the best possible numbers for that many
  // copies. Surplus replicas don't raise the possible numbers.
  struct Spread {
    size_t racks = 0, hosts = 0, racks_possible = 0, hosts_possible = 0;
    bool unnamed = false;  // all copies are in the unnamed rack, so nothing is known about racks
    bool good() const { return racks >= racks_possible && hosts >= hosts_possible; }
  };
  Spread SpreadOf(const pb::ChunkRecord& record) const;
  // The largest number of an erasure-coded chunk's good parts on one host, and in one rack.
  struct Crowding {
    int on_host = 0, in_rack = 0;
    bool misplaced = false;  // a host has several, or a rack more than the policy allows, even if unavoidable
  };
  Crowding CrowdingOf(const pb::ChunkRecord& record) const;
  // A chunk's copies if some servers were stopped, along with the live ones in maintenance. For erasure-coded parts,
  // `left` and `lasting` are converted with AsCopies.
  // - `left`: good copies on the remaining healthy servers, except those that may be outdated.
  // - `lasting`: those of `left` that are not on a server being drained.
  // - `taken`: copies on the stopped servers, even if partly damaged or already down, since a recovery may need them.
  struct Copies {
    uint32_t left = 0, lasting = 0, taken = 0;
  };
  Copies CopiesWithout(const pb::ChunkRecord& record, const std::set<uint32_t>& stopped) const;
  // Returns the lost blocks of a LOST chunk as inclusive ranges. Empty if the whole chunk is lost, or the blocks are
  // unknown.
  std::vector<std::pair<uint32_t, uint32_t>> LostBlocksOf(ChunkId chunk) const;
  void Fill(ChunkId chunk, const pb::ChunkRecord& record, uint64_t index, pb::ChunkHealth* out) const;

 private:
  struct Place {
    std::string rack, host;
    Presence presence = Presence::kLive;
    bool in_maintenance = false, draining = false, failed_disk = false;
    bool suspects = false;   // the server reports that some of its replicas may be old copies
    bool dependable = true;  // the server is live and fully healthy (Chunkservers::IsDependable)
  };
  ClusterHealth(const Chunkservers& servers, PolicyTable policies);
  void AddServer(const Chunkservers& servers, const ServerEntry& entry, BootTime now);
  const Place* PlaceOf(const pb::ReplicaRecord& replica) const;  // returns null if the replica's server was removed
  ReplicaFacts FactsOf(const pb::ReplicaRecord& replica) const;
  uint32_t CountRecallable(const pb::ChunkRecord& record) const;
  bool WouldAwaitCopy(const pb::ChunkRecord& record, const Copy& worst) const;
  bool MayAwaitCopy(const pb::ChunkRecord& record) const;
  pb::Safety JudgeParts(const pb::ChunkRecord& record, const Redundancy& redundancy) const;
  pb::Safety JudgeDamagedParts(ChunkId chunk, const Redundancy& redundancy) const;

  PolicyTable policies_;
  PartSites sites_;
  std::unordered_map<uint32_t, Place> servers_;
  Chunkservers::Domains open_;
  std::set<InstanceId> bad_, damaged_, stale_;
  std::map<ChunkId, std::vector<std::pair<uint32_t, uint32_t>>> lost_;
  std::map<ChunkId, Undecodable> undecodable_;
  std::map<ChunkId, ServerId> outdated_;
};

// Returns whether a chunk in this state needs attention: it is misplaced, short of copies, unavailable or lost.
inline bool IsTrouble(pb::Safety safety) { return safety >= pb::MISPLACED; }
inline bool IsShort(pb::Safety safety) { return safety >= pb::SHORT && safety < pb::UNAVAILABLE; }

}  // namespace shoal::meta

// How safe a chunk is: a pure function of its record and of what is known of servers and copies at one instant.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/proto/check.pb.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/txn/policy_table.h"

namespace shoal::meta {

// So many replicas or parts, of which a read takes `needed`, as the copies that survive as many failures.
inline uint32_t AsCopies(uint32_t pieces, uint32_t needed) { return pieces < needed ? 0 : pieces - needed + 1; }

// What counts for the safety of chunks, copied out of the registry and the list of bad replicas, so that any thread can
// judge with it. A plain value; made on the namespace thread.
class ClusterHealth {
 public:
  // `policies` only tell which coded chunks may crowd a rack without being MISPLACED.
  ClusterHealth(const Chunkservers& servers, const KnownDamage& damage, PolicyTable policies = {});
  // One that costs the same in any cluster, but judges only the chunks that were given to Include.
  static ClusterHealth OfSomeChunks(const Chunkservers& servers, PolicyTable policies);
  void Include(const Chunkservers& servers, const KnownDamage& damage, ChunkId chunk, const pb::ChunkRecord& record);
  // For who has left a long list of bad replicas out of `damage`. Any thread.
  void AddBad(InstanceId instance, const BadCopy& copy);

  ReplicaCondition StateOf(const pb::ReplicaRecord& replica) const;
  Redundancy RedundancyOf(const pb::ChunkRecord& record) const;
  // Each good replica is on a server that has suspect ones; only that server knows which they are. Never of parts.
  bool MayAllBeOld(const pb::ChunkRecord& record) const;
  // SAFE for a chunk that was never written: its zeros stand in the record. LOST also where one block is good nowhere.
  pb::Safety Judge(ChunkId chunk, const pb::ChunkRecord& record) const;
  // How the good copies in reach are spread, and how as many could be at best. More than wanted do not count.
  struct Spread {
    size_t racks = 0, hosts = 0, racks_possible = 0, hosts_possible = 0;
    bool unnamed = false;  // the one rack has no name: nothing is known of racks
    bool good() const { return racks >= racks_possible && hosts >= hosts_possible; }
  };
  Spread SpreadOf(const pb::ChunkRecord& record) const;
  // The most good parts of a coded chunk that fail together.
  struct Crowding {
    int on_host = 0, in_rack = 0;
    bool misplaced = false;  // more than its policy allows, whether or not there is a better place
  };
  Crowding CrowdingOf(const pb::ChunkRecord& record) const;
  // Good copies in reach once `stopped` servers are away, and with them all that are in maintenance.
  // `lasting`: those of them that are not on a server that is being emptied. `taken`: copies that go with those
  // servers, also such as are damaged in places, or on one that is down already: it may be what everybody waits for.
  // Of parts, `left` and `lasting` are AsCopies.
  struct Copies {
    uint32_t left = 0, lasting = 0, taken = 0;
  };
  Copies CopiesWithout(const pb::ChunkRecord& record, const std::set<uint32_t>& stopped) const;
  // Of a chunk that is LOST: which blocks of it ([first, last]); none: all, or not known.
  std::vector<std::pair<uint32_t, uint32_t>> LostBlocksOf(ChunkId chunk) const;
  void Fill(ChunkId chunk, const pb::ChunkRecord& record, uint64_t index, pb::ChunkHealth* out) const;

 private:
  struct Place {
    std::string rack, host;
    Presence presence = Presence::kLive;
    bool in_maintenance = false, draining = false;
    bool suspects = false;   // some of its replicas may be old
    bool dependable = true;  // see Chunkservers::IsDependable
  };
  ClusterHealth(const Chunkservers& servers, PolicyTable policies);
  void AddServer(const Chunkservers& servers, const ServerEntry& entry, BootTime now);
  const Place* PlaceOf(const pb::ReplicaRecord& replica) const;  // null: its server was removed
  ReplicaFacts FactsOf(const pb::ReplicaRecord& replica) const;
  uint32_t CountRecallable(const pb::ChunkRecord& record) const;
  pb::Safety JudgeParts(const pb::ChunkRecord& record, const Redundancy& redundancy) const;
  pb::Safety JudgeDamagedParts(ChunkId chunk, const Redundancy& redundancy) const;

  PolicyTable policies_;
  PartSites sites_;
  std::unordered_map<uint32_t, Place> servers_;
  Chunkservers::Domains open_;
  std::set<InstanceId> bad_, damaged_, stale_;
  std::map<ChunkId, std::vector<std::pair<uint32_t, uint32_t>>> lost_;
  std::map<ChunkId, Undecodable> undecodable_;
};

// Whether somebody has to do something about it.
inline bool IsTrouble(pb::Safety safety) { return safety >= pb::MISPLACED; }
inline bool IsShort(pb::Safety safety) { return safety >= pb::SHORT && safety < pb::UNAVAILABLE; }

}  // namespace shoal::meta

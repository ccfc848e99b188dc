#include "metaserver/chunks/health.h"

#include <algorithm>

namespace shoal::meta {

ClusterHealth::ClusterHealth(const Chunkservers& servers, const KnownDamage& damage) {
  BootTime now = BootNow();
  for (const auto& [id, entry] : servers.registry().all()) {
    bool live = servers.registry().State(entry, now) == ServerState::kLive;
    servers_[id.value] = Place{entry.rack,
                               entry.Domain(),
                               live,
                               servers.InMaintenance(entry),
                               entry.marks.draining,
                               servers.IsGone(id.value),
                               entry.suspects() > 0};
    if (!live || entry.marks.draining) continue;
    racks_.insert(entry.rack);
    hosts_.insert(entry.Domain());
  }
  for (const auto& [instance, copy] : damage.bad) {
    (copy.damaged ? damaged_ : bad_).insert(instance);
    if (copy.stale) stale_.insert(instance);
  }
  for (const auto& [chunk, blocks] : damage.lost_blocks) lost_[chunk] = blocks.ranges;
}

ReplicaCondition ClusterHealth::StateOf(const pb::ReplicaRecord& replica) const {
  InstanceId instance(replica.instance());
  if (stale_.contains(instance)) return ReplicaCondition::kStale;
  if (bad_.contains(instance)) return ReplicaCondition::kBad;
  auto server = servers_.find(replica.server());
  if (server == servers_.end()) return ReplicaCondition::kGone;
  if (!server->second.live) return ReplicaCondition::kAway;
  return damaged_.contains(instance) ? ReplicaCondition::kDamaged : ReplicaCondition::kLive;
}

uint32_t ClusterHealth::LiveCopies(const pb::ChunkRecord& record) const {
  return static_cast<uint32_t>(std::ranges::count_if(
      record.replicas(), [this](const auto& r) { return StateOf(r) == ReplicaCondition::kLive; }));
}

uint32_t ClusterHealth::MissingCopies(const pb::ChunkRecord& record) const {
  const auto counted = static_cast<uint32_t>(std::ranges::count_if(record.replicas(), [this](const auto& r) {
    auto server = servers_.find(r.server());
    return server != servers_.end() && !server->second.gone && !bad_.contains(InstanceId(r.instance()));
  }));
  const uint32_t wanted = std::max(1u, record.copies());
  return wanted > counted ? wanted - counted : 0;
}

bool ClusterHealth::IsGood(const pb::ReplicaRecord& replica) const {
  InstanceId instance(replica.instance());
  auto server = servers_.find(replica.server());
  return server != servers_.end() && server->second.live && !bad_.contains(instance) && !damaged_.contains(instance);
}

ClusterHealth::Spread ClusterHealth::SpreadOf(const pb::ChunkRecord& record) const {
  std::set<std::string> racks, hosts;
  size_t good = 0;
  for (const pb::ReplicaRecord& replica : record.replicas()) {
    if (!IsGood(replica)) continue;
    const Place& place = servers_.at(replica.server());
    ++good;
    racks.insert(place.rack);
    hosts.insert(place.host);
  }
  good = std::min<size_t>(good, std::max(1u, record.copies()));
  return {racks.size(), hosts.size(), std::min(good, racks_.size()), std::min(good, hosts_.size()),
          racks.size() == 1 && racks.begin()->empty()};
}

ClusterHealth::Copies ClusterHealth::CopiesWithout(const pb::ChunkRecord& record,
                                                   const std::set<uint32_t>& stopped) const {
  Copies copies;
  for (const pb::ReplicaRecord& replica : record.replicas()) {
    const auto server = servers_.find(replica.server());
    if (server == servers_.end() || bad_.contains(InstanceId(replica.instance()))) continue;
    const Place& place = server->second;
    const bool good = IsGood(replica);
    const bool goes = stopped.contains(replica.server()) || (place.live && place.in_maintenance);
    copies.now += good;
    copies.taken += goes;
    if (!good || goes || place.suspects) continue;
    copies.left++;
    copies.lasting += !place.draining;
  }
  return copies;
}

pb::Safety ClusterHealth::Judge(ChunkId chunk, const pb::ChunkRecord& record) const {
  if (!record.written()) return pb::SAFE;
  if (lost_.contains(chunk)) return pb::LOST;
  uint32_t live = 0, away = 0, damaged = 0;
  for (const pb::ReplicaRecord& replica : record.replicas()) {
    auto server = servers_.find(replica.server());
    if (bad_.contains(InstanceId(replica.instance())) || server == servers_.end()) continue;
    if (!server->second.live) {
      ++away;
    } else if (damaged_.contains(InstanceId(replica.instance()))) {
      ++damaged;
    } else {
      ++live;
    }
  }
  uint32_t wanted = std::max<uint32_t>(1, record.copies());
  // What is damaged in places is being made whole by the others; no block is known to be good nowhere.
  if (live == 0 && damaged > 0) return pb::SHORT_SERVER;
  if (live == 0) return away ? pb::UNAVAILABLE : pb::LOST;
  Spread spread = SpreadOf(record);
  if (live < wanted)
    return live == 1 ? pb::SHORT_SERVER : spread.racks == 1 && racks_.size() > 1 ? pb::SHORT_RACK : pb::SHORT;
  if (!spread.good()) return pb::MISPLACED;
  if (live == 1) return pb::ONE_SERVER;
  return spread.racks == 1 && !spread.unnamed ? pb::ONE_RACK : pb::SAFE;
}

std::vector<std::pair<uint32_t, uint32_t>> ClusterHealth::LostBlocksOf(ChunkId chunk) const {
  auto it = lost_.find(chunk);
  return it == lost_.end() ? std::vector<std::pair<uint32_t, uint32_t>>() : it->second;
}

void ClusterHealth::Fill(ChunkId chunk, const pb::ChunkRecord& record, uint64_t index, pb::ChunkHealth* out) const {
  out->set_index(index);
  out->set_safety(Judge(chunk, record));
  for (const pb::ReplicaRecord& replica : record.replicas()) {
    pb::ReplicaHealth* r = out->add_replicas();
    r->set_server(replica.server());
    r->set_instance(replica.instance());
    r->set_state(WordOf(StateOf(replica)));
  }
}

}  // namespace shoal::meta

#include "metaserver/registry/registry.h"

#include <algorithm>
#include <charconv>
#include <utility>

namespace shoal {

namespace {
template <typename F>
uint64_t SumOver(const std::vector<DiskState>& disks, F field) {
  uint64_t sum = 0;
  for (const DiskState& disk : disks) {
    if (!disk.failed) sum += field(disk);
  }
  return sum;
}

// Adds up directories by the file systems that they lie on.
class Pools {
 public:
  void Add(const std::string& machine, const DiskState& disk) {
    if (disk.failed) return;
    Pool& pool = pools_[{machine, disk.file_system}];
    pool.sum.capacity += disk.capacity;
    pool.sum.used += disk.used;
    pool.sum.free += disk.free;
    if (disk.fs_capacity == 0) return;  // not told
    pool.capacity = disk.fs_capacity;
    pool.free = disk.fs_free;
    pool.usage = disk.usage();
  }
  SpaceSum Sum() const {
    SpaceSum all;
    for (const auto& [file_system, pool] : pools_) {
      DiskUsage usage = pool.usage;
      usage.capacity = std::min(pool.sum.capacity, pool.capacity);
      usage.stored = pool.sum.used;
      all.capacity += usage.capacity;
      all.used += usage.used();
      all.filled += usage.filled();
      all.free += std::min(pool.sum.free, pool.free);
    }
    return all;
  }

 private:
  struct Pool {
    SpaceSum sum;                                       // of the directories
    uint64_t capacity = UINT64_MAX, free = UINT64_MAX;  // of the file system
    DiskUsage usage;                                    // of one of the directories
  };
  std::map<std::pair<std::string, uint64_t>, Pool> pools_;
};
}  // namespace

SpaceSum ServerEntry::space() const {
  Pools pools;
  for (const DiskState& disk : disks) pools.Add("", disk);
  return pools.Sum();
}
SpaceSum ServerEntry::kept_space() const {
  Pools pools;
  for (const DiskState& disk : disks) {
    if (!marks.draining_disks.contains(disk.path)) pools.Add("", disk);
  }
  return pools.Sum();
}
bool ServerEntry::IsEmptied() const {
  auto is_kept = [this](const DiskState& d) { return !d.failed && !marks.draining_disks.contains(d.path); };
  return marks.draining || (!marks.draining_disks.empty() && !disks.empty() && std::ranges::none_of(disks, is_kept));
}
uint64_t ServerEntry::replicas() const {
  return SumOver(disks, [](const DiskState& d) { return d.replicas; });
}
uint64_t ServerEntry::suspects() const {
  return SumOver(disks, [](const DiskState& d) { return d.suspects; });
}
uint64_t ServerEntry::best_disk() const {
  uint64_t best = 0;
  for (const DiskState& disk : disks) {
    if (!disk.failed && !marks.draining_disks.contains(disk.path)) best = std::max(best, disk.free);
  }
  return best;
}

void ServerRegistry::AddKnown(ServerEntry entry, BootTime now) {
  entry.lease_end = now + lease_;
  entry.last_heartbeat = now;
  ServerId id = entry.id;
  servers_[id] = std::move(entry);
}

bool ServerRegistry::Register(ServerEntry entry, std::shared_ptr<Connection> connection, BootTime now) {
  ServerId id = entry.id;
  auto known = servers_.find(id);
  bool restarted = known != servers_.end() && known->second.start_id != 0 && known->second.start_id != entry.start_id;
  if (known != servers_.end()) {
    entry.marks = std::move(known->second.marks);
    entry.restarted_ns = known->second.restarted_ns;
    entry.failed_since = known->second.failed_since;
  }
  if (!entry.marks.rack.empty()) entry.rack = entry.marks.rack;
  if (!entry.marks.storage_class.empty()) entry.storage_class = entry.marks.storage_class;
  entry.connection = std::move(connection);
  entry.registered_here = true;
  entry.last_heartbeat = now;
  entry.lease_end = now + lease_;
  entry.ended = false;
  entry.dead_since = {};
  entry.want_inventory = true;
  servers_[id] = std::move(entry);
  Changed(id);
  return restarted;
}

bool ServerRegistry::Heartbeat(ServerId id, const Connection* connection, std::vector<DiskState> disks, uint32_t load,
                               BootTime now) {
  ServerEntry* entry = Find(id);
  if (!entry || !entry->connection || entry->connection.get() != connection) return false;
  bool was_live = State(*entry, now) == ServerState::kLive;
  entry->last_heartbeat = now;
  entry->lease_end = now + lease_;
  entry->dead_since = {};
  entry->gone_handled = false;
  entry->suspended = false;
  entry->disks = std::move(disks);
  if (entry->disks.empty() || !std::ranges::all_of(entry->disks, &DiskState::failed)) {
    entry->failed_since = {};
  } else if (entry->failed_since == BootTime{0}) {
    entry->failed_since = now;
  }
  entry->load = load;
  entry->promised = 0;
  if (!was_live) Changed(id);
  return true;
}

void ServerRegistry::Suspend(ServerId id, std::vector<DiskState> disks, BootTime now) {
  ServerEntry& entry = servers_.at(id);
  entry.last_heartbeat = now;
  entry.disks = std::move(disks);
  if (!std::exchange(entry.suspended, true)) Changed(id);
}

void ServerRegistry::EndLease(ServerId id, BootTime now) {
  ServerEntry& entry = servers_.at(id);
  entry.lease_end = std::min(entry.lease_end, now);
}

void ServerRegistry::Hold(ServerId id) {
  if (ServerEntry* entry = Find(id)) entry->held = true;
}

void ServerRegistry::Release(ServerId id, const Connection* connection) {
  ServerEntry* entry = Find(id);
  if (!entry || !entry->held || entry->connection.get() != connection) return;
  entry->held = false;
  Changed(id);
}

void ServerRegistry::Disconnected(ServerId id, const Connection* connection, bool clean, BootTime now) {
  ServerEntry* entry = Find(id);
  if (!entry || entry->connection.get() != connection) return;
  entry->connection.reset();
  if (clean) {
    entry->ended = true;
    entry->dead_since = now;
  }
  Changed(id);
}

ServerEntry* ServerRegistry::Find(ServerId id) {
  auto it = servers_.find(id);
  return it == servers_.end() ? nullptr : &it->second;
}

const ServerEntry* ServerRegistry::Find(ServerId id) const {
  auto it = servers_.find(id);
  return it == servers_.end() ? nullptr : &it->second;
}

const ServerEntry* ServerRegistry::FindByUuid(const std::string& uuid) const {
  for (const auto& [id, entry] : servers_) {
    if (entry.uuid == uuid) return &entry;
  }
  return nullptr;
}

ServerEntry* ServerRegistry::FindNamed(const std::string& name, BootTime now) {
  ServerEntry* dead = nullptr;
  for (auto& [id, entry] : servers_) {
    if (entry.name != name) continue;
    if (State(entry, now) != ServerState::kDead) return &entry;
    dead = &entry;
  }
  if (dead) return dead;
  uint32_t number = 0;
  auto [end, error] = std::from_chars(name.data(), name.data() + name.size(), number);
  return error == std::errc() && end == name.data() + name.size() ? Find(ServerId(number)) : nullptr;
}

size_t ServerRegistry::CountNames(size_t enough) const {
  std::set<std::string_view> names;
  for (auto it = servers_.begin(); it != servers_.end() && names.size() < enough; ++it) {
    const ServerEntry& entry = it->second;
    names.insert(entry.name.empty() ? entry.uuid : entry.name);
  }
  return names.size();
}

void ServerRegistry::Remove(ServerId id, const std::string& uuid) {
  removed_[uuid] = id;
  if (servers_.erase(id) > 0) Changed(id);
}

BootTime ServerRegistry::DeadAt(const ServerEntry& entry) const { return entry.lease_end + margin_; }

ServerState ServerRegistry::State(const ServerEntry& entry, BootTime now) const {
  if (entry.ended || now >= DeadAt(entry)) return ServerState::kDead;
  bool serves = entry.connection && !entry.connection->closed() && now < entry.lease_end && !entry.held;
  return serves && !entry.suspended ? ServerState::kLive : ServerState::kSuspect;
}

ServerState ServerRegistry::State(ServerId id, BootTime now) const {
  const ServerEntry* entry = Find(id);
  return entry ? State(*entry, now) : ServerState::kDead;
}

bool ServerRegistry::Tick(BootTime now) {
  bool died = false;
  for (auto& [id, entry] : servers_) {
    if (entry.dead_since != BootTime{0} || State(entry, now) != ServerState::kDead) continue;
    entry.dead_since = std::max(BootTime{1}, DeadAt(entry));
    died = true;
    Changed(id);
  }
  return died;
}

Duration ServerRegistry::DeadFor(const ServerEntry& entry, BootTime now) const {
  return entry.dead_since == BootTime{0} ? Duration{0} : now - entry.dead_since;
}

std::vector<PlacementCandidate> ServerRegistry::Candidates(BootTime now, std::string_view storage_class) const {
  std::vector<PlacementCandidate> out;
  out.reserve(servers_.size());
  for (const auto& [id, e] : servers_) {
    if (State(e, now) != ServerState::kLive || e.marks.draining || e.impairment != Impairment::kNone) continue;
    PlacementCandidate c;
    c.server = id;
    c.rack = e.rack;
    c.host = e.Domain();
    SpaceSum space = e.kept_space();
    c.capacity = space.capacity;
    uint64_t free = space.free, best = e.best_disk();
    c.free = free > e.promised ? free - e.promised : 0;
    c.best_disk = best > e.promised ? best - e.promised : 0;
    c.load = e.load;
    c.latest = e.latest;
    c.other_class = !storage_class.empty() && e.storage_class != storage_class;
    out.push_back(std::move(c));
  }
  return out;
}

PartSites ServerRegistry::Sites(BootTime now, int64_t wall_ns, Duration patience) const {
  std::vector<PartSite> sites;
  sites.reserve(servers_.size());
  for (const auto& [id, e] : servers_) {
    const Duration useless = e.failed_since == BootTime{0} ? DeadFor(e, now) : now - e.failed_since;
    const bool expected = useless <= patience || wall_ns < e.marks.maintenance_ns;
    sites.push_back({id, e.rack, e.Domain(), e.storage_class, e.knows_parts, expected && !e.IsEmptied()});
  }
  return PartSites(sites);
}

void ServerRegistry::Promise(ServerId id, uint64_t bytes) {
  ServerEntry* entry = Find(id);
  if (!entry) return;
  entry->promised += bytes;
  entry->latest = ++promises_;
}

std::vector<SpaceShare> ServerRegistry::Shares(bool total, BootTime now) const {
  std::vector<SpaceShare> out;
  std::map<std::string, uint64_t> used_in_pool;
  for (const auto& [id, entry] : servers_) {
    if (State(entry, now) != ServerState::kLive) continue;
    for (const DiskState& disk : entry.disks) {
      if (disk.failed) continue;
      SpaceShare share;
      share.server = id;
      share.pool = entry.machine + "#" + std::to_string(disk.file_system);
      share.bytes = (total ? disk.used : 0) + RoomForNew(disk);
      share.pool_bytes = disk.fs_capacity ? disk.fs_free : 0;
      used_in_pool[share.pool] += disk.used;
      out.push_back(std::move(share));
    }
  }
  // What there is in all is what Shoal has stored and what it can still store: others' files do not count.
  for (SpaceShare& share : out) {
    if (total && share.pool_bytes) share.pool_bytes += used_in_pool[share.pool];
  }
  return out;
}

SpaceSum ServerRegistry::Space(BootTime now) const {
  Pools pools;
  for (const auto& [id, entry] : servers_) {
    if (State(entry, now) != ServerState::kLive) continue;
    for (const DiskState& disk : entry.disks) pools.Add(entry.machine, disk);
  }
  return pools.Sum();
}

size_t ServerRegistry::live_count(BootTime now) const {
  size_t n = 0;
  for (const auto& [id, entry] : servers_) n += State(entry, now) == ServerState::kLive;
  return n;
}

}  // namespace shoal

#include "metaserver/registry/registry.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "metaserver/placement/turn.h"

namespace shoal {

bool IsSameSeat(const ServerEntry& one, const ServerEntry& other) {
  if (one.name.empty() || one.name != other.name) return false;
  const auto host_of = [](std::string_view address) { return address.substr(0, address.rfind(':')); };
  const bool in_turn = one.registered_ns <= other.joined_ns || other.registered_ns <= one.joined_ns;
  return one.address == other.address || (in_turn && host_of(one.address) == host_of(other.address));
}

bool ServerEntry::IsEmptied() const {
  return marks.draining || (!marks.draining_disks.empty() && !disks.empty() && !sums.keeps);
}

PlacementCandidate ServerEntry::AsCandidate(std::string_view wanted_class) const {
  auto unpromised = [this](uint64_t bytes) { return bytes - std::min(bytes, promised); };
  return {.server = id,
          .rack = rack,
          .host = Domain(),
          .capacity = sums.kept_space.capacity,
          .free = unpromised(sums.kept_space.free),
          .best_disk = unpromised(sums.best_disk),
          .load = load,
          .latest = latest,
          .other_class = !wanted_class.empty() && storage_class != wanted_class};
}

void ServerRegistry::UseFileSystems(ServerEntry& entry, bool uses) {
  std::set<uint64_t> file_systems;
  for (const DiskState& disk : entry.disks) {
    if (!disk.failed) file_systems.insert(disk.file_system);
  }
  entry.shared_file_systems.clear();
  for (const uint64_t file_system : file_systems) {
    std::vector<ServerId>& users = users_[{entry.machine, file_system}];
    std::erase(users, entry.id);
    if (users.size() == 1) {  // the one other user starts or stops sharing the file system
      ServerEntry& other = servers_.at(users.front());
      if (uses) {
        other.shared_file_systems.insert(file_system);
      } else {
        other.shared_file_systems.erase(file_system);
      }
      other.Sum();
    }
    if (uses && !users.empty()) entry.shared_file_systems.insert(file_system);
    if (uses) users.push_back(entry.id);
    if (users.empty()) users_.erase({entry.machine, file_system});
  }
}

void ServerRegistry::SetDisks(ServerEntry& entry, std::vector<DiskState> disks) {
  const bool moved = !std::ranges::equal(entry.disks, disks, [](const DiskState& a, const DiskState& b) {
    return a.file_system == b.file_system && a.failed == b.failed;
  });
  if (moved) UseFileSystems(entry, false);
  entry.disks = std::move(disks);
  if (moved) {
    UseFileSystems(entry, true);
    ++changes_;
  }
  entry.Sum();
}

void ServerRegistry::Put(ServerEntry entry) {
  const ServerId id = entry.id;
  if (ServerEntry* old = Find(id)) UseFileSystems(*old, false);
  ServerEntry& put = servers_[id] = std::move(entry);  // assigned in place: others keep pointers to the entry
  by_id_[id] = &put;
  by_uuid_[put.uuid] = id;
  UseFileSystems(put, true);
  Relabelled(put);
}

void ServerRegistry::Relabelled(ServerEntry& entry) {
  entry.heartbeats = 0;
  entry.Sum();
  ++changes_;
}

void ServerRegistry::AddKnown(ServerEntry entry, BootTime now) {
  entry.lease_end = now + lease_;
  entry.last_heartbeat = now;
  unregistered_.insert(entry.id);
  Put(std::move(entry));
}

bool ServerRegistry::Register(ServerEntry entry, std::shared_ptr<Connection> connection, BootTime now) {
  ServerId id = entry.id;
  auto known = servers_.find(id);
  bool restarted = known != servers_.end() && known->second.start_id != 0 && known->second.start_id != entry.start_id;
  if (known != servers_.end()) {
    entry.marks = std::move(known->second.marks);
    entry.restarted_ns = known->second.restarted_ns;
    entry.failed_since = known->second.failed_since;
    entry.needed_until = known->second.needed_until;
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
  if (unregistered_.erase(id) > 0) AwaitLonger(now);
  Put(std::move(entry));
  Changed(id);
  return restarted;
}

void ServerRegistry::KeepSuspended(const ServerEntry& before, BootTime now) {
  ServerEntry& entry = servers_.at(before.id);
  entry.lease_end = before.ended ? now - margin_ : before.lease_end;
  entry.dead_since = before.dead_since;
  entry.gone_handled = before.gone_handled;
  Suspend(entry.id, entry.disks, now);
}

void ServerRegistry::AwaitLonger(BootTime now) {
  for (const ServerId id : unregistered_) {
    ServerEntry& awaited = *Find(id);
    if (now < DeadAt(awaited)) awaited.lease_end = std::max(awaited.lease_end, now + lease_ / 2);
  }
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
  SetDisks(*entry, std::move(disks));
  if (entry->disks.empty() || entry->sums.works) {
    entry->failed_since = {};
  } else if (entry->failed_since == BootTime{0}) {
    entry->failed_since = now;
  }
  entry->load = load;
  entry->promised = 0;
  ++entry->heartbeats;
  if (!was_live) Changed(id);
  return true;
}

void ServerRegistry::Suspend(ServerId id, std::vector<DiskState> disks, BootTime now) {
  ServerEntry& entry = servers_.at(id);
  entry.last_heartbeat = now;
  SetDisks(entry, std::move(disks));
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
    if (entry->dead_since == BootTime{0}) entry->dead_since = now;
  }
  Changed(id);
}

ServerEntry* ServerRegistry::Find(ServerId id) {
  const auto found = by_id_.find(id);
  return found == by_id_.end() ? nullptr : found->second;
}

const ServerEntry* ServerRegistry::Find(ServerId id) const {
  const auto found = by_id_.find(id);
  return found == by_id_.end() ? nullptr : found->second;
}

const ServerEntry* ServerRegistry::FindByUuid(const std::string& uuid) const {
  const auto found = by_uuid_.find(uuid);
  return found == by_uuid_.end() ? nullptr : Find(found->second);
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

size_t ServerRegistry::CountSeats(size_t enough) const {
  std::multimap<std::string_view, const ServerEntry*> seats;
  for (auto it = servers_.begin(); it != servers_.end() && seats.size() < enough; ++it) {
    const ServerEntry& entry = it->second;
    const auto [first, last] = seats.equal_range(entry.name);
    if (std::none_of(first, last, [&](const auto& seat) { return IsSameSeat(*seat.second, entry); }))
      seats.emplace(entry.name, &entry);
  }
  return seats.size();
}

void ServerRegistry::Remove(ServerId id, const std::string& uuid) {
  removed_[uuid] = id;
  ServerEntry* entry = Find(id);
  if (!entry) return;
  UseFileSystems(*entry, false);
  by_uuid_.erase(entry->uuid);
  unregistered_.erase(id);
  by_id_.erase(id);
  servers_.erase(id);
  Changed(id);
}

// The servers that have not registered yet time out at nearly the same moment, so check only the last one.
bool ServerRegistry::AwaitsSome(BootTime now) const {
  return !unregistered_.empty() && now < DeadAt(servers_.at(*unregistered_.rbegin()));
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

bool ServerRegistry::TakesNew(const ServerEntry& entry, BootTime now) const {
  return State(entry, now) == ServerState::kLive && !entry.marks.draining && entry.impairment == Impairment::kNone;
}

std::vector<PlacementCandidate> ServerRegistry::Candidates(BootTime now, std::string_view storage_class) const {
  std::vector<PlacementCandidate> out;
  out.reserve(servers_.size());
  for (const auto& [id, entry] : servers_) {
    if (TakesNew(entry, now)) out.push_back(entry.AsCandidate(storage_class));
  }
  return out;
}

PartSites ServerRegistry::Sites(BootTime now, int64_t wall_ns, Duration patience) const {
  // A server that got new disks rejoins under a new id. For each name, find the server that now bears it: a live one,
  // or else the newest.
  std::unordered_map<std::string_view, ServerId> by_name;
  for (const auto& [id, e] : servers_) {
    ServerId& bearer = by_name.try_emplace(e.name, id).first->second;
    if (!IsLive(bearer, now)) bearer = id;
  }
  std::vector<PartSite> sites;
  sites.reserve(servers_.size());
  for (const auto& [id, e] : servers_) {
    const Duration useless = e.failed_since == BootTime{0} ? DeadFor(e, now) : now - e.failed_since;
    const bool expected = useless <= patience || wall_ns < e.marks.maintenance_ns;
    const bool replaced = by_name[e.name] != id && !IsLive(id, now) && IsSameSeat(e, *Find(by_name[e.name]));
    sites.push_back({id, e.rack, e.Domain(), e.storage_class, true, expected && !replaced && !e.IsEmptied()});
  }
  return PartSites(sites);
}

void ServerRegistry::Promise(ServerId id, uint64_t bytes) {
  ServerEntry* entry = Find(id);
  if (!entry) return;
  entry->promised += bytes;
  entry->latest = NextTurn(entry->latest, ++promises_, servers_.size());
}

std::vector<SpaceShare> ServerRegistry::Shares(bool total, BootTime now) const {
  std::vector<SpaceShare> out;
  out.reserve(servers_.size());
  std::map<std::string, uint64_t> used_in_pool;
  for (const auto& [id, entry] : servers_) {
    if (State(entry, now) != ServerState::kLive) continue;
    const OwnSpace& own = entry.sums.own;
    if (own.any) out.push_back({id, {}, (total ? own.stored : 0) + own.room});
    for (const FileSystemSum& shared : entry.sums.shared) {
      out.push_back(
          {id, PoolOf(entry, shared), (total ? shared.directories.used : 0) + shared.room, shared.room_limit});
      used_in_pool[out.back().pool] += shared.directories.used;
    }
  }
  // A shared file system's total is its free room plus what Shoal has stored there. Other programs' files don't count.
  for (SpaceShare& share : out) {
    if (total && share.pool_bytes) share.pool_bytes += used_in_pool[share.pool];
  }
  return out;
}

SpaceSum ServerRegistry::Space(BootTime now) const {
  SpaceSum all;
  std::map<std::string, FileSystemSum> pools;
  for (const auto& [id, entry] : servers_) {
    if (State(entry, now) != ServerState::kLive) continue;
    all += entry.sums.own.space;
    for (const FileSystemSum& shared : entry.sums.shared) pools[PoolOf(entry, shared)].Add(shared);
  }
  for (const auto& [name, pool] : pools) all += pool.Space();
  return all;
}

std::vector<const ServerEntry*> ServerRegistry::Live(BootTime now) const {
  std::vector<const ServerEntry*> live;
  live.reserve(servers_.size());
  for (const auto& [id, entry] : servers_) {
    if (State(entry, now) == ServerState::kLive) live.push_back(&entry);
  }
  return live;
}

size_t ServerRegistry::live_count(BootTime now) const {
  size_t n = 0;
  for (const auto& [id, entry] : servers_) n += State(entry, now) == ServerState::kLive;
  return n;
}

}  // namespace shoal

#include "metaserver/policy/eviction.h"

#include <algorithm>

#include "metaserver/placement/replica_list.h"

namespace shoal::meta {
namespace {

bool IsOverLimit(uint64_t used, uint64_t capacity) { return used > capacity / 5 * 4; }

uint64_t UsedOn(const Fleet::Server& server, const HotClass& found, Counted counted) {
  const auto known = found.servers.find(server.site.server);
  const HotClass::Held held = known == found.servers.end() ? HotClass::Held() : known->second;
  if (counted == Counted::kSmallFiles) return std::min(server.used, held.small);
  return server.used - (counted == Counted::kStaying ? std::min(server.used, held.leaving) : 0);
}

void AddEvictable(HotClass::Evictable one, std::vector<HotClass::Evictable>* all) {
  constexpr size_t kMostKept = 8192;
  all->push_back(one);
  if (all->size() < kMostKept) return;
  // Merge neighbours up to an equal weight, so that each cutoff stays as precise as any other.
  std::ranges::sort(*all, {}, &HotClass::Evictable::written_ns);
  uint64_t total = 0;
  for (const HotClass::Evictable& entry : *all) total += entry.bytes;
  std::vector<HotClass::Evictable> merged;
  for (const HotClass::Evictable& entry : *all) {
    if (merged.empty() || merged.back().bytes + entry.bytes > total / (kMostKept / 4)) merged.push_back(entry);
    else merged.back() = {entry.written_ns, merged.back().bytes + entry.bytes};
  }
  *all = std::move(merged);
}

bool IsHotClass(const PolicyTable& policies, std::string_view name) {
  return std::ranges::any_of(policies.all(),
                             [name](const auto& one) { return HasTwoClasses(one.second) && one.second.hot() == name; });
}

void CountLeaving(const PolicyTable& policies, const pb::ChunkRecord& chunk, uint64_t bytes, int64_t now_ns,
                  HotClasses* classes) {
  const Shape shape = Shape::Of(chunk.coding());
  const auto count = [&](const pb::ReplicaRecord& piece, std::string_view wanted) {
    const std::string_view actual = policies.ClassOfServer(ServerId(piece.server()));
    if (actual == wanted || !IsHotClass(policies, actual)) return;
    const uint64_t size = DiskBytes(bytes, shape, 1) / (shape ? shape.parts() : 1);
    (*classes)[std::string(actual)].servers[ServerId(piece.server())].leaving += size;
  };
  for (const pb::ReplicaRecord& piece : chunk.retired()) count(piece, {});
  const std::string& wanted = policies.ClassOf(chunk, now_ns);
  if (wanted.empty()) return;
  for (const pb::ReplicaRecord& piece : PiecesOf(chunk)) count(piece, wanted);
}

}  // namespace

uint64_t HotClass::small_bytes() const {
  uint64_t all = 0;
  for (const auto& [server, held] : servers) all += held.small;
  return all;
}

void CountInHotClass(const PolicyTable& policies, const pb::ChunkRecord& chunk, uint64_t bytes, int64_t now_ns,
                     HotClasses* classes) {
  CountLeaving(policies, chunk, bytes, now_ns, classes);
  const pb::PolicyRecord& policy = policies.Of(chunk.policy());
  if (!HasTwoClasses(policy) || IsCoded(chunk)) return;
  HotClass& found = (*classes)[policy.hot()];
  found.copies = std::max(found.copies, chunk.copies());
  if (policies.ClassOf(chunk, now_ns) != policy.hot()) return;
  const bool stays = policies.IsKeptSmall(chunk);
  uint64_t evictable = 0;
  for (const pb::ReplicaRecord& replica : chunk.replicas()) {
    if (policies.ClassOfServer(ServerId(replica.server())) != policy.hot()) continue;
    (stays ? found.servers[ServerId(replica.server())].small : evictable) += DiskBytes(bytes, {}, 1);
  }
  if (!stays) AddEvictable({LastWriteOf(chunk), evictable}, &found.evictable);
}

bool IsTooFull(const Fleet::Class& servers, const HotClass& found, Counted counted) {
  uint64_t used = 0, capacity = 0;
  std::set<std::string_view> machines, with_room;
  for (const Fleet::Server& server : servers.servers) {
    if (server.capacity == 0) continue;
    const uint64_t here = UsedOn(server, found, counted);
    used += here;
    capacity += server.capacity;
    machines.insert(server.site.host);
    if (!IsOverLimit(here, server.capacity)) with_room.insert(server.site.host);
  }
  return IsOverLimit(used, capacity) || with_room.size() < std::min<size_t>(found.copies, machines.size());
}

std::optional<int64_t> NextEviction(const Fleet::Class& servers, const HotClass& found, int64_t now_ns) {
  uint64_t used = 0, capacity = 0;
  for (const Fleet::Server& server : servers.servers) {
    used += UsedOn(server, found, Counted::kStaying);
    capacity += server.capacity;
  }
  const uint64_t needed = std::max(used - std::min(used, capacity / 4 * 3), capacity / 50);
  std::vector<HotClass::Evictable> oldest_first = found.evictable;
  std::ranges::sort(oldest_first, {}, &HotClass::Evictable::written_ns);
  std::optional<int64_t> cutoff;
  uint64_t freed = 0;
  for (const HotClass::Evictable& one : oldest_first) {
    if (freed >= needed || one.written_ns > now_ns - kYoungestEvicted.count()) break;
    freed += one.bytes;
    cutoff = one.written_ns;
  }
  return cutoff;
}

}  // namespace shoal::meta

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

}  // namespace

uint64_t HotClass::small_bytes() const {
  uint64_t all = 0;
  for (const auto& [server, held] : servers) all += held.small;
  return all;
}

void CountInHotClass(const PolicyTable& policies, const pb::ChunkRecord& chunk, uint64_t bytes, int64_t now_ns,
                     HotClasses* classes) {
  const pb::PolicyRecord& policy = policies.Of(chunk.policy());
  if (!HasTwoClasses(policy) || IsCoded(chunk)) return;
  HotClass& found = (*classes)[policy.hot()];
  found.copies = std::max(found.copies, chunk.copies());
  const bool leaves = policies.ClassOf(chunk, now_ns) != policy.hot();
  if (!leaves && !policies.IsKeptSmall(chunk)) {
    found.oldest_ns = std::min(found.oldest_ns, LastWriteOf(chunk));
    return;
  }
  for (const pb::ReplicaRecord& replica : chunk.replicas()) {
    if (policies.ClassOfServer(ServerId(replica.server())) != policy.hot()) continue;
    HotClass::Held& held = found.servers[ServerId(replica.server())];
    (leaves ? held.leaving : held.small) += DiskBytes(bytes, {}, 1);
  }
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

std::optional<int64_t> NextEviction(const HotClass& found, int64_t now_ns) {
  const int64_t latest_ns = now_ns - kYoungestEvicted.count();
  if (found.oldest_ns > latest_ns) return std::nullopt;
  return found.oldest_ns + (latest_ns - found.oldest_ns) / 2;
}

}  // namespace shoal::meta

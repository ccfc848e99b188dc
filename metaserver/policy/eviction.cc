#include "metaserver/policy/eviction.h"

#include <algorithm>

namespace shoal::meta {

void CountInHotClass(const PolicyTable& policies, const pb::ChunkRecord& chunk, const Verdict& verdict, int64_t now_ns,
                     HotClasses* classes) {
  const pb::PolicyRecord& policy = policies.Of(chunk.policy());
  if (!HasTwoClasses(policy)) return;
  HotClass& found = (*classes)[policy.hot()];
  if (policies.IsKeptSmall(chunk)) found.small_bytes += verdict.bytes * chunk.replicas_size();
  else if (policies.ClassOf(chunk, now_ns) == policy.hot())
    found.oldest_ns = std::min(found.oldest_ns, LastWriteOf(chunk));
  else found.moving |= verdict.state == Verdict::kMove;
}

bool IsTooFull(const Fleet::Class& servers) { return servers.used > servers.capacity / 5 * 4; }

std::optional<int64_t> NextEviction(const HotClass& found, int64_t now_ns) {
  const int64_t latest_ns = now_ns - kYoungestEvicted.count();
  if (found.moving || found.oldest_ns > latest_ns) return std::nullopt;
  return found.oldest_ns + (latest_ns - found.oldest_ns) / 2;
}

}  // namespace shoal::meta

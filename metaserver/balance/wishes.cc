#include "metaserver/balance/wishes.h"

#include "metaserver/namespace/versions.h"
#include "metaserver/placement/replica_list.h"

namespace shoal::meta {

ChunkWish Wishes::Of(const pb::ChunkRecord& chunk, uint64_t length) const {
  ChunkWish wish;
  if (chunk.policy() == 0 && !IsCoded(chunk)) return wish;
  const pb::PolicyRecord& policy = policies.Of(chunk.policy());
  const std::string& label = policies.ClassOf(chunk, now_ns);
  if (const auto found = classes.find(label); found != classes.end()) wish.storage_class = found->second;
  if (IsCoded(chunk)) {
    PartRules rules{Shape::Of(chunk.coding()), label, policy.less_safe()};
    if (rules.less_safe) {
      std::vector<ServerId> holders;
      for (const pb::ReplicaRecord& part : chunk.parts()) holders.emplace_back(part.server());
      rules = sites.RulesForMoves(holders, rules);
    }
    wish.coded = true;
    wish.per_rack = static_cast<uint8_t>(sites.RackLimit(rules));
    wish.converts = !sites.Fits(rules);
  } else {
    const bool less_safe = policy.less_safe() && chunk.references() == 0;
    wish.converts =
        policies.IsCold(chunk, now_ns) && (chunk.has_blocks() ? HeldBytes(chunk) : length) >= kMinCodedBytes &&
        (less_safe || policy.m() + 1 >= chunk.copies()) && sites.Widest({{policy.k(), policy.m()}, label, less_safe});
  }
  return wish;
}

}  // namespace shoal::meta

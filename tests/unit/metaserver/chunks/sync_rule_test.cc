#include "metaserver/writes/sync_rule.h"

#include <gtest/gtest.h>

#include <vector>

namespace shoal::meta {
namespace {

TEST(SyncRule, HoldsForAllSmallChunks) {
  EXPECT_FALSE(NextToSync({}));
  for (unsigned count = 1; count <= 4; ++count) {
    for (unsigned code = 0; code < 1u << 2 * count; ++code) {
      std::vector<ReplicaSync> replicas(count);
      for (unsigned i = 0; i < count; ++i) replicas[i] = static_cast<ReplicaSync>(code >> 2 * i & 3);
      const auto number = [&](ReplicaSync state) { return std::ranges::count(replicas, state); };
      const std::optional<size_t> next = NextToSync(replicas);
      EXPECT_EQ(!next, number(ReplicaSync::kSynced) > 0 && number(ReplicaSync::kPending) == 0) << code;
      if (!next) continue;
      EXPECT_NE(replicas[*next], ReplicaSync::kSynced) << code;
      EXPECT_EQ(replicas[*next] == ReplicaSync::kDead, number(ReplicaSync::kDead) == count) << code;
    }
  }
}

}  // namespace
}  // namespace shoal::meta

// FileSystem: what is known of the file system as a whole.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/base/clock.h"
#include "common/base/ids.h"
#include "common/proto/record.pb.h"
#include "common/rpc/rpc.h"
#include "metaserver/txn/area_table.h"
#include "metaserver/txn/expiry_clock.h"
#include "metaserver/txn/member_drops.h"
#include "metaserver/txn/policy_table.h"

namespace shoal::meta {

// What stands in the CommitRecord, as of the last submitted batch. A plain value.
struct Totals {
  int64_t inodes = 0;
  int64_t file_bytes = 0;
  int64_t chunks = 0;
};

// Of the LifeRecord: what was given under a lower incarnation than the last restore's is not of this history.
struct Life {
  uint32_t restored_incarnation = 0;  // 0: never restored
  int64_t restored_ns = 0;
  uint64_t id = 0;
  bool reconciled = true;
  std::vector<pb::LifeRecord::Gap> gaps{};  // of earlier starts
  ExpiryClock clock{};
};

// Of a history that a restore has ended (an instance, a session).
inline bool IsOfBefore(const Life& life, uint64_t id) { return IncarnationOfId(id) < life.restored_incarnation; }

// The last server of another cluster that has come with this cluster's key, and for how long health tells of it.
struct Stranger {
  std::string text;
  SteadyTime until{};
};

// Plain values. Owner: Core; namespace thread.
struct FileSystem {
  Totals totals;
  Life life;
  Stranger stranger;
  // Until the hand-in has ended (sessions/hand_in.h): the transaction above which the state may lack some.
  std::optional<TxnId> hand_in_above;
  int64_t created_ns = 0;
  uint64_t hash_seed = 0;
  uint32_t hash_bits = 55;      // tests make it small to force collisions
  uint32_t default_copies = 0;  // the root's
  SteadyTime started{};         // when this metaserver began to serve it
  MemberDrops member_drops{};
  AreaTable areas{};
  PolicyTable policies{};
};

}  // namespace shoal::meta

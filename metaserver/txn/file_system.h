// FileSystem: the metaserver's in-memory state about the file system as a whole.
#pragma once

#include <cstdint>
#include <map>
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
#include "metaserver/txn/name_hints.h"
#include "metaserver/txn/policy_table.h"

namespace shoal::meta {

// File-system-wide counters as of the last submitted write batch. They are stored in the CommitRecord.
struct Totals {
  int64_t inodes = 0;
  int64_t file_bytes = 0;
  int64_t chunks = 0;
};

// In-memory copy of the LifeRecord, which mainly describes the last restore of the metadata from a backup. Ids of
// chunks, sessions and so on contain an "incarnation" number, which each restore raises. An id with a number below
// `restored_incarnation` was issued before the last restore.
struct Life {
  uint32_t restored_incarnation = 0;  // the incarnation number that the last restore set; 0 if there was no restore
  int64_t restored_ns = 0;
  uint64_t id = 0;
  bool reconciled = true;
  // Ranges of transaction numbers that earlier restarts skipped. Only restarts after which some client did not
  // reconnect in time are listed.
  std::vector<pb::LifeRecord::Gap> gaps{};
  ExpiryClock clock{};
  bool parents_known = true;  // as of the start; see FindParents
  int64_t backup_ns = 0;      // up to when the restored backup has all changes
};

// Returns whether `id` (of a chunk, replica or session, say) was issued before the last restore of the metadata from a
// backup.
inline bool IsOfBefore(const Life& life, uint64_t id) { return IncarnationOfId(id) < life.restored_incarnation; }

// A warning about the last server seen that does not belong here, such as another cluster's server that connected with
// this cluster's key. `shoal health` shows `text` until the time `until`.
struct Stranger {
  std::string text;
  SteadyTime until{};
};

// The metaserver's in-memory state about the whole file system. Owned by Core; used only on the namespace thread.
struct FileSystem {
  Totals totals;
  Life life;
  Stranger stranger;
  // The refusals of some peers with another wire version, each with the time until which `shoal health` shows it.
  std::map<std::string, SteadyTime> other_wire_versions;
  // Likewise, the addresses of the metaservers that run with the metadata from before a restore.
  std::map<std::string, SteadyTime> old_metaservers;
  // Transactions with a higher number than this may have been lost in a crash, so clients replay their requests
  // (sessions/hand_in.h). Reset once that replay has finished.
  std::optional<TxnId> hand_in_above;
  // This metaserver has no standbys, and none of its chunkservers has registered since it started. Only they would know
  // if its data directory had been rolled back.
  bool unwitnessed = false;
  int64_t created_ns = 0;
  uint64_t hash_seed = 0;
  uint32_t hash_bits = 55;      // width of the hash of a directory entry's name; tests lower it to force collisions
  uint32_t default_copies = 0;  // number of replicas per chunk that is set on the root directory
  SteadyTime started{};         // when this metaserver began to serve the file system
  MemberDrops member_drops{};
  AreaTable areas{};
  PolicyTable policies{};
  mutable NameHints name_hints{hash_seed, hash_bits};
};

}  // namespace shoal::meta

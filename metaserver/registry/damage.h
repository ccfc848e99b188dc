// KnownDamage: what has been found to be bad or lost.
#pragma once

#include <deque>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "common/base/ids.h"
#include "metaserver/placement/redundancy.h"

namespace shoal::meta {

// Blocks of a chunk that no replica has good, as its last recovery found, or that its parts can't give. A plain value.
struct LostBlocks {
  uint32_t first = 0;
  size_t count = 0;
  std::vector<std::pair<uint32_t, uint32_t>> ranges;  // [first, last], ascending
};

// A replica or part that is known to be bad. A plain value.
struct BadCopy {
  ChunkId chunk;
  bool damaged = false;  // in places only, as far as is known
  bool stale = false;    // its server has an older version
  ServerId absent_on{};  // this server lacks it, or has it on a failed disk
};

// Why the parts of a chunk did not give a rebuild what it needed, from the best to the worst.
enum class Undecodable : uint8_t {
  kUnreachable,
  kCorrupt,
  kHopeless,  // not even with lost blocks given up
};

// Facts only: BadReplicas, Recovery and PartRepairer note them, and act on them. In memory: a restart forgets them
// until they are found again. Namespace thread; owner: ChunkService.
struct KnownDamage {
  std::map<InstanceId, BadCopy> bad;           // until no record has them
  std::map<ChunkId, LostBlocks> lost_blocks;   // chunks damaged everywhere
  std::map<ChunkId, Undecodable> undecodable;  // at the last try
  TxnId doubt_txn;                             // of the last recovery that had only replicas in doubt (SyncAllResponse)
  uint64_t reports = 0;                        // of bad replicas and parts, so far
  bool loading = false;                        // what the records say of losses and repairs is not all in memory yet
  std::deque<std::pair<TxnId, ChunkId>> doubts;  // the latest of those recoveries, oldest first
  std::vector<InstanceId> healed;                // their chunks have no lost blocks any more; BadReplicas takes them

  void AddDoubt(ChunkId chunk, TxnId txn);
  // Whether unsynced writes to the chunk may have been lost after that transaction.
  bool IsDoubtedSince(ChunkId chunk, TxnId txn) const;
  void AddLost(ChunkId chunk, std::set<uint32_t> blocks);  // to those that are known
  bool IsBad(InstanceId instance) const { return bad.contains(instance); }
  Integrity IntegrityOf(InstanceId instance) const {
    const auto found = bad.find(instance);
    if (found == bad.end()) return Integrity::kGood;
    return found->second.damaged ? Integrity::kDamaged : Integrity::kBad;
  }
};

}  // namespace shoal::meta

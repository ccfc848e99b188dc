// PolicyBacklog: what one sweep over the chunk records has found.
#pragma once

#include <atomic>
#include <deque>
#include <map>

#include "common/base/clock.h"
#include "common/rpc/rpc.h"
#include "metaserver/policy/tally.h"
#include "metaserver/txn/policy_table.h"

namespace leveldb {
class DB;
}

namespace shoal::meta {

// What only the attempt to convert a chunk has shown. A plain value.
struct RetryState {
  Verdict::State state = Verdict::kWait;  // or kSmall; kConvert while it is tried again
  WaitReason reason = pb::PolicyWait::FAILED;
  bool costly = false;  // chunkservers have worked in vain
  Duration pause{};
  SteadyTime again{};

  Verdict On(Verdict verdict) const {
    verdict.state = state;
    verdict.reason = reason;
    return verdict;
  }
};
using RetryStates = std::map<ChunkId, RetryState>;

// All that another thread needs to judge chunks. A plain value.
struct PolicyContext {
  PolicyTable policies;
  Fleet fleet;
  RetryStates retries;
  int64_t now_ns = 0;

  // Of a written chunk. That a snapshot shares it shows only in a RetryState. `due`: it is to be tried now.
  Verdict Judge(ChunkId id, const pb::ChunkRecord& chunk, uint64_t file_size, bool* due = nullptr) const;
};

// A plain value.
struct PolicyBacklog {
  struct Entry {
    ChunkId chunk;
    Verdict counted;  // in `tally`
  };
  PolicyTally tally;      // of all chunks
  std::deque<Entry> due;  // the urgent ones first
  int64_t counted_ns = 0;
  bool progressed = false;  // one of them has been converted
};

// Judges all chunks of one LevelDB snapshot. Keeps up to `most` urgent ones, and as many others. They are drawn at
// random, so that chunks which always fail can't hide the rest. Blocks. Errors: those of a ChunkPass.
Result<PolicyBacklog> SweepChunks(leveldb::DB* db, const PolicyContext& context, size_t most,
                                  const std::atomic<bool>& stop);

}  // namespace shoal::meta

// PolicyBacklog: what one sweep over the chunk records has found.
#pragma once

#include <atomic>
#include <deque>
#include <map>
#include <optional>

#include "common/base/clock.h"
#include "common/rpc/rpc.h"
#include "metaserver/policy/eviction.h"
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
  // Where those are that did not fit into `due`. If the urgent ones did not, it is only for them.
  struct Rest {
    ChunkId from, end;  // `end` is not among them; none: all that follow
    bool urgent = false;
  };
  std::optional<Rest> rest;
  HotClasses hot_classes;
  int64_t counted_ns = 0;
  uint64_t converted = 0;  // of them
};

// Judges all chunks of one LevelDB snapshot. Keeps up to `most` urgent ones, and as many others: the first from
// `cursor` on, and then from the start. With a cursor that goes round, chunks which always fail can't hide the rest.
// Blocks. Errors: those of a ChunkPass.
Result<PolicyBacklog> SweepChunks(leveldb::DB* db, const PolicyContext& context, ChunkId cursor, size_t most,
                                  const std::atomic<bool>& stop);

// Gives `due` and `rest` for the next `most` of a sweep's rest, and reads no further. `context` is the sweep's, and
// chunks that were written since are left out: the sweep's tally has counted the others as they are judged here.
Result<PolicyBacklog> ContinueSweep(leveldb::DB* db, const PolicyContext& context, PolicyBacklog::Rest rest,
                                    size_t most, const std::atomic<bool>& stop);

}  // namespace shoal::meta

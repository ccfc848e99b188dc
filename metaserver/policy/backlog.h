// PolicyBacklog: the result of one sweep, a scan that compares all chunk records with their storage policies.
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

// Why the last attempt to convert a chunk (between replicas and erasure coding) did not succeed, and when to try again.
// It is kept in memory, because the chunk's record doesn't show it.
struct RetryState {
  // The state under which the chunk is counted: kWait or kSmall while it is put off; kConvert while a retry runs, or
  // after a recovery that had to precede the conversion.
  Verdict::State state = Verdict::kWait;
  WaitReason reason = pb::PolicyWait::FAILED;
  bool costly = false;  // the failed attempt cost the chunkservers work
  Duration pause{};
  SteadyTime again{};

  Verdict On(Verdict verdict) const {
    verdict.state = state;
    verdict.reason = reason;
    return verdict;
  }
};
using RetryStates = std::map<ChunkId, RetryState>;

// A copy of everything needed to compare chunks with their storage policies, for use on another thread.
struct PolicyContext {
  PolicyTable policies;
  Fleet fleet;
  RetryStates retries;
  int64_t now_ns = 0;

  // Returns what the policy wants done with a chunk, which must have been written. If it needs converting, sets `*due`
  // to whether to try now. This can't see that a snapshot shares the chunk, unless an earlier attempt left a
  // RetryState.
  Verdict Judge(ChunkId id, const pb::ChunkRecord& chunk, uint64_t file_size, bool* due = nullptr) const;
};

// The result of comparing all chunks with their storage policies: totals, and a queue of chunks to convert.
struct PolicyBacklog {
  struct Entry {
    ChunkId chunk;
    Verdict counted;  // the chunk's state as it is currently counted in `tally`
  };
  PolicyTally tally;      // totals over all chunks that a policy concerns
  std::deque<Entry> due;  // chunks to convert, the urgent ones first
  // The range of chunk ids in which to look for further chunks to convert, because the queue `due` was full. If
  // `urgent` is set, urgent chunks were left over, and only those are looked for.
  struct Rest {
    ChunkId from, end;  // `end` is exclusive; 0 means no upper bound
    bool urgent = false;
  };
  std::optional<Rest> rest;
  HotClasses hot_classes;
  int64_t counted_ns = 0;
  uint64_t converted = 0;  // how many chunks of this backlog have been converted
};

// Compares all chunks in one LevelDB snapshot with their storage policies. Queues up to `most` urgent chunks for
// conversion and as many others, starting at `cursor` and wrapping around. The caller advances the cursor, so that
// chunks which always fail can't starve the rest. Blocks. Returns the errors of ChunkPass.
Result<PolicyBacklog> SweepChunks(leveldb::DB* db, const PolicyContext& context, ChunkId cursor, size_t most,
                                  const std::atomic<bool>& stop);

// Finds the next `most` chunks to convert in `rest`, the range of chunk ids that SweepChunks had no room to queue, and
// stops reading once it has them. Fills only `due` and `rest` of the result. `context` must be the one passed to
// SweepChunks. Chunks written since then are skipped, so that the results agree with the totals that SweepChunks has
// counted.
Result<PolicyBacklog> ContinueSweep(leveldb::DB* db, const PolicyContext& context, PolicyBacklog::Rest rest,
                                    size_t most, const std::atomic<bool>& stop);

}  // namespace shoal::meta

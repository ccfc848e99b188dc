// StripeReader: reads the blocks of an erasure-coded chunk from whichever parts are available.
#pragma once

#include <memory>
#include <optional>

#include "common/erasure/part_source.h"
#include "common/erasure/stripe.h"

namespace shoal {

// The checksum of each block of a coded chunk, as its writer computed them: Stripe::blocks() entries, verified against
// Coding.table_digest.
using StripeTable = std::shared_ptr<const std::vector<uint64_t>>;

// Caches a coded chunk's table of block checksums, so that its readers fetch the table only once. Lives on their loop.
struct StripeTableSlot {
  explicit StripeTableSlot(EventLoop& loop) : searched(loop) {}
  Result<StripeTable> table = Fail(ErrorCode::kNotReady);
  bool searching = false;
  WaitList searched;
};

// The blocks that a StripeReader has read.
struct StripeBlocks {
  Buffer data;
  std::vector<uint64_t> checksums;  // as the writer computed them, also for lost blocks; 0 means a hole
  std::vector<uint32_t> lost;  // the chunk's block numbers that can't be decoded, ascending; `data` has zeros there
};

// Options for a StripeReader.
struct StripeReadOptions {
  Duration timeout = 2s;  // how long to wait for a part before asking another one too
  // If set, a read lists undecodable blocks in StripeBlocks::lost instead of failing. It still fails if a part that
  // might help does not answer, or if fewer than k parts exist, since the missing ones may come back with their disk.
  bool accept_lost = false;
  uint32_t rotation = 0;                    // selects the parity part to try first, to spread the load of many readers
  std::shared_ptr<StripeTableSlot> slot{};  // shared cache of the checksum table; null: the reader makes its own
};

// Reads each block of a coded chunk from the data part that holds it, or decodes it from any k other parts. Every block
// returned matches the writer's checksum; after a mismatch, other sets of parts are tried. If whole parts do not
// suffice, damaged ranges are read again in halves, down to single blocks.
//
// Lives on `loop`, and must outlive its calls, of which any number may be in progress. Requests run in `tasks` and keep
// `source` alive. A read fails with kCorrupt only when every part has answered or is gone; otherwise with the error of
// a part that has not answered.
class StripeReader {
 public:
  StripeReader(EventLoop& loop, TaskGroup& tasks, Stripe stripe, std::shared_ptr<PartSource> source,
               StripeReadOptions options = {});

  const Stripe& stripe() const { return stripe_; }
  // Returns the chunk's table of block checksums. It is read from the end of a parity part, or assembled from the
  // fragments that all parts have.
  Task<Result<StripeTable>> Table();
  // Reads `count` blocks of the chunk, at most kMaxIo bytes. Blocks past its end read as holes. Once the checksum table
  // is cached, a range within one healthy part takes one request and no copy.
  Task<Result<StripeBlocks>> Read(uint32_t first, uint32_t count);

 private:
  class RangeRead;
  class TableSearch;
  Task<Result<StripeBlocks>> ReadRange(PartRange range);
  // Returns the parts that still exist, in the order in which to ask them for blocks of part `wanted`.
  std::vector<uint32_t> PartsInOrder(uint32_t wanted) const;

  EventLoop& loop_;
  TaskGroup& tasks_;
  Stripe stripe_;
  std::shared_ptr<PartSource> source_;
  StripeReadOptions options_;
};

}  // namespace shoal

// StripeReader: the blocks of a coded chunk, from whichever parts can give them.
#pragma once

#include <memory>
#include <optional>

#include "common/erasure/part_source.h"
#include "common/erasure/stripe.h"

namespace shoal {

// The writer's checksums: Stripe::blocks() of them, which match Coding.table_digest.
using StripeTable = std::shared_ptr<const std::vector<uint64_t>>;

// Lets the readers of one Stripe fetch its table once. Lives on their loop.
struct StripeTableSlot {
  explicit StripeTableSlot(EventLoop& loop) : searched(loop) {}
  Result<StripeTable> table = Fail(ErrorCode::kNotReady);
  bool searching = false;
  WaitList searched;
};

// A plain value.
struct StripeBlocks {
  Buffer data;
  std::vector<uint64_t> checksums;  // the writer's, also of lost blocks; 0: a hole
  std::vector<uint32_t> lost;       // blocks of the chunk, ascending; `data` has zeros there
};

// A plain value.
struct StripeReadOptions {
  Duration timeout = 2s;  // with a part, before another is asked too
  // Lost blocks are listed, and no error. With fewer than k parts left they still are one: a disk may come back.
  bool accept_lost = false;
  uint32_t rotation = 0;                    // spreads readers over the parity parts
  std::shared_ptr<StripeTableSlot> slot{};  // null: one of its own
};

// Takes each block from its own part, or decodes it from any k others. Every block that it returns matches the writer's
// checksum: where one does not, other sets of parts are tried. Damaged ranges are halved down to single blocks, but
// only when whole parts do not suffice.
//
// Lives on `loop`; any number of calls may be under way, and it must outlive them. Requests run in `tasks` and hold the
// source. Errors: kCorrupt only when every part has answered or is gone; otherwise the error of one that has not.
class StripeReader {
 public:
  StripeReader(EventLoop& loop, TaskGroup& tasks, Stripe stripe, std::shared_ptr<PartSource> source,
               StripeReadOptions options = {});

  const Stripe& stripe() const { return stripe_; }
  // From the tail of a parity part, or pieced together from what all parts have of it.
  Task<Result<StripeTable>> Table();
  // Blocks of the chunk, at most kMaxIo; those past its end are holes. A range within one healthy part takes one
  // request and no copy.
  Task<Result<StripeBlocks>> Read(uint32_t first, uint32_t count);

 private:
  class RangeRead;
  class TableSearch;
  Task<Result<StripeBlocks>> ReadRange(PartRange range);
  // Those that are not gone, the best first.
  std::vector<uint32_t> PartsInOrder(uint32_t wanted) const;

  EventLoop& loop_;
  TaskGroup& tasks_;
  Stripe stripe_;
  std::shared_ptr<PartSource> source_;
  StripeReadOptions options_;
};

}  // namespace shoal

// CopyReader: reads blocks with known checksums from whichever of several identical copies has them intact.
#pragma once

#include "common/erasure/stripe_reader.h"

namespace shoal {

// Reads verified blocks from a chunk's replicas, or from one erasure-coded part. Use only on the source's loop. Calls
// may overlap, and this object must outlive them.
class CopyReader {
 public:
  // Returns a reader that verifies against the first checksum table for which `right` is true. `holders` are the
  // numbers of the copies in `source`, in order of preference. If no table qualifies, returns the last holder's error.
  static Task<Result<CopyReader>> Open(PartSource& source, std::vector<uint32_t> holders,
                                       FunctionRef<bool(std::span<const uint64_t>)> right);

  const StripeTable& table() const { return table_; }
  // Reads `count` blocks, at most kMaxIo bytes, which must lie within table(). Lists a block as `lost` if all holders
  // have answered and none has it intact. If a holder that might have it has not answered, returns that holder's error.
  Task<Result<StripeBlocks>> Read(uint32_t first, uint32_t count);

 private:
  CopyReader(PartSource& source, std::vector<uint32_t> holders, StripeTable table)
      : source_(&source), holders_(std::move(holders)), table_(std::move(table)) {}
  // Reads the whole range from a single holder. Returns kCorrupt if none has it intact and at least one has damage, so
  // that smaller reads may succeed. Sets `silent` to the error of a holder that has not answered.
  Task<Result<Buffer>> ReadWhole(uint32_t first, uint32_t count, Status* silent);
  Task<Result<StripeBlocks>> ReadHalves(uint32_t first, uint32_t count);

  PartSource* source_;
  std::vector<uint32_t> holders_;
  StripeTable table_;
};

}  // namespace shoal

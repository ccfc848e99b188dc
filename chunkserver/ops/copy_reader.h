// CopyReader: reads blocks with known checksums from whichever of several identical copies has them intact.
#pragma once

#include "common/erasure/stripe_reader.h"

namespace shoal {

// Reads verified blocks from a chunk's replicas, or from one erasure-coded part. Use only on the source's loop. Calls
// may overlap, and this object must outlive them.
class CopyReader {
 public:
  // Fetches the checksum table from each copy in turn until `right` accepts one, and returns a reader that verifies
  // blocks against that table. `holders` are the numbers of the copies in `source`, in order of preference. If no table
  // is accepted, returns the last copy's error.
  static Task<Result<CopyReader>> Open(PartSource& source, std::vector<uint32_t> holders,
                                       FunctionRef<bool(std::span<const uint64_t>)> right);

  const StripeTable& table() const { return table_; }
  // Reads `count` blocks, at most kMaxIo bytes, which must lie within table(). Lists a block as `lost` if the servers
  // of all copies have answered and none has it intact. If a server that might have it has not answered, returns its
  // error.
  Task<Result<StripeBlocks>> Read(uint32_t first, uint32_t count);

 private:
  CopyReader(PartSource& source, std::vector<uint32_t> holders, StripeTable table)
      : source_(&source), holders_(std::move(holders)), table_(std::move(table)) {}
  // Reads the whole range from a single copy. Returns kCorrupt if no copy has all of it intact and at least one is
  // damaged; the caller should then try smaller ranges. Sets `silent` to the error of a server that has not answered.
  Task<Result<Buffer>> ReadWhole(uint32_t first, uint32_t count, Status* silent);
  Task<Result<StripeBlocks>> ReadHalves(uint32_t first, uint32_t count);

  PartSource* source_;
  std::vector<uint32_t> holders_;
  StripeTable table_;
};

}  // namespace shoal

// CopyReader: blocks whose checksums are known, from whichever of some equal files has them.
#pragma once

#include "common/erasure/stripe_reader.h"

namespace shoal {

// Reads replicas, or one part, as a StripeReader reads a coded chunk. Lives on the source's loop; any number of calls
// may be under way, and it must outlive them.
class CopyReader {
 public:
  // `holders`: the source's numbers, the best first. Takes the first checksum table that is `right`; the error is that
  // of the last holder.
  static Task<Result<CopyReader>> Open(PartSource& source, std::vector<uint32_t> holders,
                                       FunctionRef<bool(std::span<const uint64_t>)> right);

  const StripeTable& table() const { return table_; }
  // At most kMaxIo, within the table. A block is `lost` if all holders have answered and none has it; while one has
  // not, that one's error is returned.
  Task<Result<StripeBlocks>> Read(uint32_t first, uint32_t count);

 private:
  CopyReader(PartSource& source, std::vector<uint32_t> holders, StripeTable table)
      : source_(&source), holders_(std::move(holders)), table_(std::move(table)) {}
  // kCorrupt: somebody has some of it, perhaps. `silent` gets the error of one that has not answered.
  Task<Result<Buffer>> ReadWhole(uint32_t first, uint32_t count, Status* silent);
  Task<Result<StripeBlocks>> ReadHalves(uint32_t first, uint32_t count);

  PartSource* source_;
  std::vector<uint32_t> holders_;
  StripeTable table_;
};

}  // namespace shoal

// BuildContent: the blocks of the part or replica that a BUILD makes.
#pragma once

#include <optional>
#include <set>

#include "chunkserver/ops/build_source.h"
#include "chunkserver/ops/copy_reader.h"

namespace shoal {

// Produces the blocks of a new replica or erasure-coded part. If a source server has the same part with the requested
// digest, copies that part's intact blocks. Derives all other blocks from the chunk's data, read from replicas or
// parts.
//
// Use only on `loop`. Calls of Make may overlap, and this object must outlive them. Errors: kCorrupt if all sources
// have answered and none has a block, kChainFailed for other source failures, and kChecksumMismatch if computed data
// fails verification.
class BuildContent {
 public:
  // Validates `request`. Returns kInvalidArgument or kNotSupported if it can't be carried out.
  static Status Check(const pb::BuildRequest& request);
  // `request` must have passed Check and must outlive this object. Slow reads that are no longer awaited finish in
  // `tasks`.
  BuildContent(EventLoop& loop, TaskGroup& tasks, const pb::BuildRequest& request, std::shared_ptr<BuildSource> source);
  ~BuildContent() { source_->Close(); }

  // Reads the sources' checksums and computes table(). Must be called first.
  Task<Status> Open();
  // Returns the block checksums of the new file. Parity blocks that are lost or not yet computed may have kUnreadable.
  const std::vector<uint64_t>& table() const { return table_; }
  // Returns `count` blocks of the new file, at most kMaxIo bytes. The last block must not be a hole. Blocks listed in
  // unreadable() have arbitrary content.
  Task<Result<Buffer>> Make(uint32_t first, uint32_t count);

  // lost() returns the chunk's blocks that no source has, and unreadable() the blocks of the new file that depend on
  // them. Both stay empty unless the request has `accept_lost`.
  const std::set<uint32_t>& lost() const { return lost_; }
  const std::set<uint32_t>& unreadable() const { return unreadable_; }

 private:
  Task<void> FindSamePart();
  Task<Result<StripeTable>> ChunkTable();
  Task<Result<StripeBlocks>> ReadOnce(uint32_t first, uint32_t count);
  Task<Result<StripeBlocks>> ReadChunk(uint32_t first, uint32_t count);
  Task<void> ReadInput(PartRange rows, StripeTable table, Result<StripeBlocks>* input);
  Task<Result<Buffer>> Encode(PartRange rows, StripeTable table);
  Task<Result<Buffer>> Derive(uint32_t first, uint32_t count);

  EventLoop& loop_;
  const pb::BuildRequest& request_;
  std::shared_ptr<BuildSource> source_;
  std::optional<Stripe> stripe_;  // the coding layout of the new part; unset when building a replica
  std::optional<StripeReader> parts_;
  std::optional<CopyReader> replicas_, same_part_;
  std::vector<uint64_t> table_;
  std::set<uint32_t> lost_, unreadable_;
};

}  // namespace shoal

// BuildContent: the blocks of the part or replica that a BUILD makes.
#pragma once

#include <optional>
#include <set>

#include "chunkserver/ops/build_source.h"
#include "chunkserver/ops/copy_reader.h"

namespace shoal {

// Copies them from the same part, where a source has that with the recorded digest. Else, and where that is damaged,
// they are derived from the chunk's blocks, which come from replicas or a StripeReader.
//
// Lives on `loop`; several calls of Make may be under way, and it must outlive them. Errors: kCorrupt when all sources
// have answered and lack a block, kChainFailed for any other failure of theirs, kChecksumMismatch for wrong arithmetic.
class BuildContent {
 public:
  // Whether the request makes sense. kInvalidArgument, kNotSupported.
  static Status Check(const pb::BuildRequest& request);
  // `request` has passed Check, and outlives this. Late reads go on in `tasks`.
  BuildContent(EventLoop& loop, TaskGroup& tasks, const pb::BuildRequest& request, std::shared_ptr<BuildSource> source);
  ~BuildContent() { source_->Close(); }

  // Before all else: finds table().
  Task<Status> Open();
  // All checksums of the new file. Parity that is not made yet, or is lost, may have kUnreadable.
  const std::vector<uint64_t>& table() const { return table_; }
  // Blocks of the new file, at most kMaxIo, of which the last is no hole. Those that are unreadable() hold anything.
  Task<Result<Buffer>> Make(uint32_t first, uint32_t count);

  // Only with `accept_lost`: blocks of the chunk that nobody has, and those of the new file that need them.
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
  std::optional<Stripe> stripe_;  // of the new part
  std::optional<StripeReader> parts_;
  std::optional<CopyReader> replicas_, same_part_;
  std::vector<uint64_t> table_;
  std::set<uint32_t> lost_, unreadable_;
};

}  // namespace shoal

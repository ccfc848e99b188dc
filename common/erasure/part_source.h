// PartSource: how a StripeReader reaches the parts of one chunk.
#pragma once

#include <vector>

#include "common/base/function_ref.h"
#include "common/erasure/stripe.h"

namespace shoal {

// A chunkserver's unverified answer to a read of a part. The reader checks its length and content, and may overwrite
// `data`.
struct PartBlocks {
  Buffer data;
  std::vector<uint64_t> checksums;
};

// The interface through which a StripeReader fetches the parts of an erasure-coded chunk. It lives on the reader's
// loop. Its calls are never cancelled, so they must end by themselves; a slow one may outlive the read that made it.
//
// Errors: kCorrupt, kIo and kChecksumMismatch mean that some of the range is damaged, kNoReplica that the part is gone.
// Any other error says nothing about the part.
class PartSource {
 public:
  enum class Standing : uint8_t {
    kGood,
    kLastResort,  // read only if other parts don't suffice, e.g. because its server is down or slow
    kGone,        // there is no such part; it is never asked for
  };

  virtual ~PartSource() = default;
  virtual Standing StandingOf(uint32_t part) const = 0;
  // Reads blocks of a part with READ_CHUNK, at most kMaxIo bytes.
  virtual Task<Result<PartBlocks>> Read(PartRange range) = 0;
  // Reads the block checksums of a data part with READ_TABLE.
  virtual Task<Result<std::vector<uint64_t>>> ReadTable(uint32_t part) = 0;

  // Called by the reader when blocks in this range were read without an error, but don't agree with the checksums
  // computed by the chunk's writer. The chunkserver's own checksums may not reveal this.
  virtual void NoteWrong(PartRange) {}
  // Called by the reader when the part has not answered within the reader's timeout.
  virtual void NoteLate(uint32_t /*part*/) {}
  // Runs `work`, which processes about `bytes` bytes, on any thread, and resumes the caller on its loop.
  virtual Task<void> Compute(size_t /*bytes*/, FunctionRef<void()> work) {
    work();
    co_return;
  }

  // Calls Read, and fails with kBadMessage if the answer has the wrong length.
  Task<Result<PartBlocks>> ReadExactly(PartRange range) {
    Result<PartBlocks> read = co_await Read(range);
    if (read && (read->checksums.size() != range.count || read->data.size() != size_t{range.count} * kBlockSize))
      co_return Fail(ErrorCode::kBadMessage, "the answer to a read has the wrong length");
    co_return read;
  }
  static bool IsDamage(ErrorCode code) {
    return code == ErrorCode::kCorrupt || code == ErrorCode::kIo || code == ErrorCode::kChecksumMismatch;
  }
};

}  // namespace shoal

// PartSource: how a StripeReader reaches the parts of one chunk.
#pragma once

#include <vector>

#include "common/base/function_ref.h"
#include "common/erasure/stripe.h"

namespace shoal {

// An answer as it came: the reader checks its length and content, and may write to `data`. A plain value.
struct PartBlocks {
  Buffer data;
  std::vector<uint64_t> checksums;
};

// Lives on the reader's loop. Its calls must end by themselves; late ones outlast the read that made them.
//
// Errors: kCorrupt, kIo and kChecksumMismatch say that some of the range is damaged, kNoReplica that the part is gone.
// Any other says nothing about the part.
class PartSource {
 public:
  enum class Standing : uint8_t {
    kGood,
    kLastResort,  // its server is away or slow, or it was damaged before
    kGone,        // there is no such part; it is never asked for
  };

  virtual ~PartSource() = default;
  virtual Standing StandingOf(uint32_t part) const = 0;
  // READ_CHUNK, at most kMaxIo.
  virtual Task<Result<PartBlocks>> Read(PartRange range) = 0;
  // READ_TABLE of a data part.
  virtual Task<Result<std::vector<uint64_t>>> ReadTable(uint32_t part) = 0;

  // Some of these blocks came without an error and are wrong. They may match their own checksums.
  virtual void NoteWrong(PartRange) {}
  // The part did not answer within the reader's timeout.
  virtual void NoteLate(uint32_t /*part*/) {}
  // Does arithmetic on about so many bytes, on any thread, and returns on the loop.
  virtual Task<void> Compute(size_t /*bytes*/, FunctionRef<void()> work) {
    work();
    co_return;
  }

  // Read, and kBadMessage for an answer of the wrong length.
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

// DataCopy: the bytes of one file on their way to another.
#pragma once

#include <atomic>
#include <string>

#include "client/trees/tree.h"

namespace shoal::trees {

// Whether the same command may succeed later: then what is there of a long file is kept for it.
inline bool MayPass(const Error& error) {
  return error.code == ErrorCode::kCancelled || error.code == ErrorCode::kNoSpace || error.code == ErrorCode::kQuota ||
         IsRetryable(error.code);
}

// How far two files are the same, up to `size`: some place before the first difference, and before what can't be read.
uint64_t SameUntil(OpenFile& one, OpenFile& other, uint64_t size, const std::atomic<bool>& stop);

// Copies a file segment by segment. Each is compared with what the copy gives back before the next one begins, so that
// a copy that was interrupted is right up to its last segment. Owner: whoever copies; one thread. Errors are those of
// Said; kCorrupt if the copy is not the same; kCancelled once `stop` is set.
class DataCopy {
 public:
  static constexpr uint64_t kSegment = 64 << 20;
  static constexpr uint64_t kToTheEnd = UINT64_MAX;  // of a stream, whose size nobody knows

  // `moved` counts the bytes.
  DataCopy(OpenFile& from, Where from_name, OpenFile& to, Where to_name, bool verify, std::atomic<uint64_t>& moved,
           const std::atomic<bool>& stop)
      : from_(from),
        to_(to),
        from_name_(std::move(from_name)),
        to_name_(std::move(to_name)),
        verify_(verify),
        moved_(moved),
        stop_(stop) {}

  // From `at` to `size`; gives where the file has ended, which is before `size` if it was cut meanwhile. `sparse`: it
  // may have holes, which the copy gets, too.
  Result<uint64_t> Run(uint64_t at, uint64_t size, bool sparse);

 private:
  struct Piece {
    uint64_t offset;
    size_t size;
    uint64_t sum;
  };
  Result<uint64_t> CopySegment(uint64_t at, uint64_t end, uint64_t size, bool sparse);
  Result<Piece> Write(uint64_t offset, const Buffer& data, bool sparse);
  Status Compare(const Piece& piece);

  OpenFile& from_;
  OpenFile& to_;
  const Where from_name_, to_name_;
  const bool verify_;
  std::atomic<uint64_t>& moved_;
  const std::atomic<bool>& stop_;
};

}  // namespace shoal::trees

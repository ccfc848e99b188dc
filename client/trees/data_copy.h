// DataCopy: copies the bytes of one file to another, and verifies them.
#pragma once

#include <atomic>
#include <string>

#include "client/trees/tree.h"

namespace shoal::trees {

// Returns whether the error may be temporary, so that the same command may succeed later. The partial copy of a long
// file is then kept for resuming.
inline bool MayPass(const Error& error) {
  return error.code == ErrorCode::kCancelled || error.code == ErrorCode::kNoSpace || error.code == ErrorCode::kQuota ||
         IsRetryable(error.code);
}

// Returns an offset, at most `size`, up to which the two files are known to be equal. It may be short of the first
// difference, and stops at a read error or when `stop` is set.
uint64_t SameUntil(OpenFile& one, OpenFile& other, uint64_t size, const std::atomic<bool>& stop);

// Copies a file in segments of 64 MiB. With `verify`, each is read back and compared before the next one begins, so
// that an interrupted copy is correct except for its last segment. A segment that the chunkservers copy among
// themselves is not read back, since they compare checksums. For one thread. Errors: I/O errors, with the path in the
// message; kCorrupt if the copy differs; kCancelled once `stop` is set.
class DataCopy {
 public:
  static constexpr uint64_t kSegment = 64 << 20;
  static constexpr uint64_t kToTheEnd = UINT64_MAX;  // the `size` to pass for a stream of unknown length

  // The number of bytes copied is added to `moved` as the copy proceeds.
  DataCopy(OpenFile& from, Where from_name, OpenFile& to, Where to_name, bool verify, std::atomic<uint64_t>& moved,
           const std::atomic<bool>& stop)
      : from_(from),
        to_(to),
        from_name_(std::move(from_name)),
        to_name_(std::move(to_name)),
        verify_(verify),
        moved_(moved),
        stop_(stop) {}

  // Copies the bytes from offset `at` up to `size`. Returns the offset at which the source ended, which is below `size`
  // if it was truncated meanwhile. With `sparse`, holes in the source become holes in the copy.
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

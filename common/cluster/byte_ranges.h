// ByteRanges: equal ranges of a file at a constant distance, as a range lease covers them.
#pragma once

#include <cstdint>

#include "common/base/limits.h"

namespace shoal {

// `count` ranges of `length` bytes, of which the first begins at `offset`, and each other one `stride` bytes after the
// one before. A plain value.
struct ByteRanges {
  static constexpr uint32_t kMostCount = 1024;

  uint64_t offset = 0, length = 0, stride = 0;
  uint32_t count = 1;

  uint64_t BeginOf(uint32_t index) const { return offset + index * stride; }
  uint64_t end() const { return BeginOf(count - 1) + length; }
  // Returns whether there is a range, no two overlap, and none of the other functions overflows.
  bool IsValid() const {
    return offset <= kMaxFileSize && length > 0 && length <= stride && stride <= kMaxFileSize && count > 0 &&
           count <= kMostCount;
  }
  bool Covers(uint64_t begin, uint64_t bytes) const {
    if (begin < offset || begin >= end() || bytes > end() - begin) return false;
    return length == stride || (begin - offset) % stride + bytes <= length;
  }
  bool operator==(const ByteRanges&) const = default;
};

}  // namespace shoal

// POSIX's rules for the locks of fcntl(2) and flock(2). The metaserver decides by them, and so does a client while it
// keeps the locks of a file.
#pragma once

#include <cstdint>
#include <optional>

namespace shoal {

// The bytes [start, end] of a file, both in it; for flock the whole range. A plain value.
struct LockRange {
  static constexpr uint64_t kEnd = (uint64_t{1} << 63) - 1;  // to the end of the file, however long it gets

  uint64_t start = 0;
  uint64_t end = kEnd;
  bool exclusive = false;
  uint32_t pid = 0;

  bool IsValid() const { return start <= end && end <= kEnd; }
  bool IsWholeFile() const { return start == 0 && end == kEnd; }
  // Whether two owners can't hold both at once. Locks of fcntl never meet those of flock.
  bool ConflictsWith(const LockRange& other) const {
    return (exclusive || other.exclusive) && start <= other.end && other.start <= end;
  }

  // An owner who locks or unlocks `cut`, which overlaps this lock of his, keeps what lies before and behind it.
  std::optional<LockRange> PartBefore(const LockRange& cut) const {
    if (start >= cut.start) return std::nullopt;
    return LockRange{start, cut.start - 1, exclusive, pid};
  }
  std::optional<LockRange> PartBehind(const LockRange& cut) const {
    if (end <= cut.end) return std::nullopt;
    return LockRange{cut.end + 1, end, exclusive, pid};
  }
};

}  // namespace shoal

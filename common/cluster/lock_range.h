// POSIX rules for fcntl(2) and flock(2) locks. The metaserver applies them, and so does a client while the metaserver
// lets it manage a file's locks locally.
#pragma once

#include <cstdint>
#include <optional>

namespace shoal {

// A lock on the bytes [start, end] of a file, both inclusive. A flock(2) lock covers the whole file.
struct LockRange {
  static constexpr uint64_t kEnd = (uint64_t{1} << 63) - 1;  // to the end of the file, however long it gets

  uint64_t start = 0;
  uint64_t end = kEnd;
  bool exclusive = false;
  uint32_t pid = 0;

  bool IsValid() const { return start <= end && end <= kEnd; }
  bool IsWholeFile() const { return start == 0 && end == kEnd; }
  // Returns whether two different owners can't hold both locks at once. The caller must not compare an fcntl lock with
  // a flock lock: those never conflict.
  bool ConflictsWith(const LockRange& other) const {
    return (exclusive || other.exclusive) && start <= other.end && other.start <= end;
  }

  // Return what remains of this lock before and after `cut`, if anything, when its owner locks or unlocks `cut`.
  // Requires that `cut` overlaps this lock.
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

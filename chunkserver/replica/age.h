// Whether a replica, or a whole data directory, may be an old copy (docs/internals/old-copies.md). Pure.
#pragma once

#include <cstdint>
#include <optional>

namespace shoal {

// The evidence on whether a replica is an outdated copy. With the default values, it is judged current.
struct ReplicaSigns {
  bool in_doubt = false;  // it may lack unsynced writes; this and the next three come from ReplicaFile
  bool overwritten = false;
  bool header_damaged = false;  // if so, a lower `sequence` may only mean that the newer state page is unreadable
  uint32_t sequence = 0;
  uint32_t known_sequence = 0;  // the file's sequence number when last read; a lower one now suggests an old copy
  // The dirty flags were cleared when DIR/index was saved, but a power cut may have undone that, and lowered
  // `sequence`.
  bool cleaning_undone = false;
  // Set if the replica lacks the last write that DIR/history records. Holds the file's sequence number at that write.
  std::optional<uint32_t> lacked{};
  bool touched = false;  // the metaserver lists the chunk as written shortly before this server crashed
};

enum class ReplicaAge { kCurrent, kAllInDoubt, kSuspect };

constexpr ReplicaAge JudgeAge(const ReplicaSigns& s) {
  const bool went_back = s.sequence < s.known_sequence && !s.header_damaged && !s.cleaning_undone;
  // A missing write proves nothing if a power cut may have lost it (`in_doubt`), or if the file has a later sequence
  // number: then DIR/history may have lost the record of a later write.
  const bool lacks_write = s.lacked && !s.in_doubt && s.sequence <= *s.lacked;
  if (s.overwritten || went_back || lacks_write) return ReplicaAge::kSuspect;
  if (!s.touched) return ReplicaAge::kCurrent;
  return s.in_doubt ? ReplicaAge::kAllInDoubt : ReplicaAge::kSuspect;
}

// The evidence on whether a data directory is an outdated copy, compared with the metaserver's record of the directory
// with the same id or path.
struct DirectorySigns {
  bool same_id = true;
  uint64_t mark = 0, known_mark = 0;
  bool uncovered = false;  // its disk seems to be unmounted, and the operator has not confirmed its use
  // The directory was last used by another process than the metaserver has on record. It may then lack replicas even if
  // the write progress counters (`mark`) are equal, because creating a replica does not raise them.
  bool other_run = false;
  bool has_replicas = true;  // it holds replicas of this server
  bool crashed = false;      // its last process crashed, and it has not been checked since
};

enum class DirectoryAge {
  kCurrent,
  kMayLackTouched,  // may lack the last writes to the chunks that the metaserver lists as recently written
  kOlder,
  kForeign,  // another directory, or one that has lost its history file
  kNew,
  kUnmounted,  // visible only because the right disk is not mounted; must not be used
};

constexpr DirectoryAge JudgeAge(const DirectorySigns& s) {
  const bool is_latest = s.same_id && s.mark >= s.known_mark;
  if (s.uncovered && (!is_latest || s.other_run)) return DirectoryAge::kUnmounted;
  if (is_latest) return s.crashed && s.mark == s.known_mark ? DirectoryAge::kMayLackTouched : DirectoryAge::kCurrent;
  if (s.same_id) return DirectoryAge::kOlder;
  return s.has_replicas ? DirectoryAge::kForeign : DirectoryAge::kNew;
}

}  // namespace shoal

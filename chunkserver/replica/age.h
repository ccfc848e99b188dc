// Whether a replica, or a whole data directory, may be an old copy (docs/internals/old-copies.md). Pure.
#pragma once

#include <cstdint>
#include <optional>

namespace shoal {

// What was seen of a replica. The defaults speak for it. A plain value.
struct ReplicaSigns {
  bool in_doubt = false;  // as ReplicaFile says, like the next three
  bool overwritten = false;
  bool header_damaged = false;  // so its newer state page may be the one that is unreadable
  uint32_t sequence = 0;
  uint32_t known_sequence = 0;       // when it was last read
  bool cleaning_undone = false;      // DIR/index has seen it cleaned, which a power cut may have undone
  std::optional<uint32_t> lacked{};  // it lacks the last write that DIR/history notes, which had this sequence
  bool touched = false;              // the last process has told the metaserver of a write to a clean region
};

enum class ReplicaAge { kCurrent, kAllInDoubt, kSuspect };

constexpr ReplicaAge JudgeAge(const ReplicaSigns& s) {
  const bool went_back = s.sequence < s.known_sequence && !s.header_damaged && !s.cleaning_undone;
  // A power cut may have taken the write from a file in doubt, and the note of a later write from the history.
  const bool lacks_write = s.lacked && !s.in_doubt && s.sequence <= *s.lacked;
  if (s.overwritten || went_back || lacks_write) return ReplicaAge::kSuspect;
  if (!s.touched) return ReplicaAge::kCurrent;
  return s.in_doubt ? ReplicaAge::kAllInDoubt : ReplicaAge::kSuspect;
}

// A data directory, beside the one that the metaserver knows by its id or its path. A plain value.
struct DirectorySigns {
  bool same_id = true;
  uint64_t mark = 0, known_mark = 0;
  bool uncovered = false;    // it lies where that one's disk was mounted, and the operator has not confirmed it
  bool other_run = false;    // its last process was not that one's. New replicas raise no mark
  bool has_replicas = true;  // of this server
  bool crashed = false;      // and was not judged since
};

enum class DirectoryAge {
  kCurrent,
  kMayLackTouched,  // the last writes to the chunks that the metaserver lists as touched
  kOlder,
  kForeign,  // or it has lost its history
  kNew,
  kUnmounted,  // it only shows in place of the right one, and is not to be used
};

constexpr DirectoryAge JudgeAge(const DirectorySigns& s) {
  const bool is_latest = s.same_id && s.mark >= s.known_mark;
  if (s.uncovered && (!is_latest || s.other_run)) return DirectoryAge::kUnmounted;
  if (is_latest) return s.crashed && s.mark == s.known_mark ? DirectoryAge::kMayLackTouched : DirectoryAge::kCurrent;
  if (s.same_id) return DirectoryAge::kOlder;
  return s.has_replicas ? DirectoryAge::kForeign : DirectoryAge::kNew;
}

}  // namespace shoal

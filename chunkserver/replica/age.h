// Whether a replica, or a whole data directory, may be an old copy (docs/internals/old-copies.md). Pure.
#pragma once

#include <cstdint>
#include <optional>

namespace shoal {

// The evidence on whether a replica is an outdated copy. With the default values, it is judged current.
struct ReplicaSigns {
  bool in_doubt = false;  // a crash may have lost unsynced writes; this and the next three fields come from ReplicaFile
  bool overwritten = false;
  // The newer of the file's two state pages may be unreadable, so a low `sequence` proves nothing.
  bool header_damaged = false;
  uint32_t sequence = 0;
  uint32_t known_sequence = 0;  // the `sequence` seen earlier; if the file now has a lower one, it may be an old copy
  // A power cut may have undone the clearing of the file's dirty flags. That lowers `sequence` too, so a low `sequence`
  // does not show an old copy.
  bool cleaning_undone = false;
  // Set if the replica's file lacks a write that the directory's history file has recorded. The value is the sequence
  // number that the file had at that write.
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
  bool uncovered = false;  // the directory's disk seems to be unmounted, and the operator has not confirmed its use
  // The metaserver's record names another server process as the directory's last user. The directory may then lack
  // replicas even if the write progress counters (`mark`) are equal, because creating a replica does not raise them.
  bool other_run = false;
  bool has_replicas = true;  // the directory holds replicas of this server
  bool crashed = false;      // the directory's last user crashed, and this is the first check since
};

enum class DirectoryAge {
  kCurrent,
  kMayLackTouched,  // may lack the last writes to the chunks that the metaserver lists as recently written
  kOlder,
  kForeign,  // not the directory that the metaserver knows at this path, or it has lost the file with its id
  kNew,
  kUnmounted,  // the expected disk is not mounted, and this is what lies under the mount point; must not be used
};

constexpr DirectoryAge JudgeAge(const DirectorySigns& s) {
  const bool is_latest = s.same_id && s.mark >= s.known_mark;
  if (s.uncovered && (!is_latest || s.other_run)) return DirectoryAge::kUnmounted;
  if (is_latest) return s.crashed && s.mark == s.known_mark ? DirectoryAge::kMayLackTouched : DirectoryAge::kCurrent;
  if (s.same_id) return DirectoryAge::kOlder;
  return s.has_replicas ? DirectoryAge::kForeign : DirectoryAge::kNew;
}

}  // namespace shoal

// Value types of libshoal's C++ API for trash, quotas and snapshots.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

#include "shoal/types.h"

namespace shoal {

// The trash setting that applies to a path, and the size of that trash.
struct TrashInfo {
  bool on = false;
  // The directory whose trash setting applies, as a path from the file system's root; empty if there is none.
  std::string directory;
  std::chrono::seconds keep{0};
  uint64_t names = 0;  // the number of removed names in that directory's trash
  uint64_t bytes = 0;
};

// One removed name in the trash.
struct TrashEntry {
  std::string path;  // relative to the directory that is listed
  FileInfo info;
  FileTime removed{}, expires{};
  uint32_t removed_by = 0;
  bool replaced = false;           // the name was replaced by a rename, rather than unlinked
  bool directory_removed = false;  // its directory is in the trash, too
};

// Selects what Undelete restores, and where to.
struct UndeleteOptions {
  std::string to;  // restore it to this path; if empty, to where it was
  // Restore only what was removed between these times. Without `since`, restore the latest burst of removals: go back
  // in time until two removals are five seconds apart.
  std::optional<FileTime> since, before;
};

// What Undelete has restored, and what it has left in the trash.
struct UndeleteResult {
  uint64_t names = 0;  // names restored
  uint64_t bytes = 0;
  uint64_t earlier = 0;  // names left because they were removed before the restored ones
  uint64_t taken = 0;    // names left because another file now has that name
};

// Says whether Undelete also restores journals, lock files and the like, which programs had removed themselves.
struct TemporaryFiles {
  // If true, restore the temporary files too. A database may lose data if its old journal is restored.
  bool wanted = false;
  uint64_t left = 0;  // set by Undelete: the number of temporary files that it left in the trash
};

// A directory's quota and usage. The usage excludes the directory itself, trash and snapshots.
struct QuotaInfo {
  static constexpr uint64_t kUnlimited = UINT64_MAX;

  std::string directory;  // from the root of the file system
  uint64_t inode = 0;     // of `directory`
  uint64_t max_bytes = kUnlimited, max_files = kUnlimited;
  uint64_t bytes = 0;  // the sizes of the regular files
  uint64_t files = 0;  // the number of files of all types
  uint64_t directories = 0;
  // Time until a limit is reached at the recent rate; unset if usage is not growing.
  std::optional<std::chrono::seconds> full_in;
};

// Describes one snapshot of a directory.
struct SnapshotInfo {
  std::string name;
  FileTime created{};
  bool inherited = false;  // the snapshot was taken of an ancestor of this directory
  bool scheduled = false;
  // The size of the snapshot's data that was replaced or removed before the next snapshot, not counting replication.
  uint64_t bytes = 0;
};

// How often snapshots of a directory are taken automatically, and how long each is kept.
struct SnapshotSchedule {
  std::chrono::seconds every{0};  // 0: no snapshots are scheduled
  std::chrono::seconds keep{0};
};

// One difference between two states of a tree.
struct Change {
  // A rename is a removal and an addition. What is below an added or removed directory is not listed.
  enum class Kind {
    kAdded,
    kRemoved,
    kModified,  // content or attributes changed; a directory's entries and times don't count
    kConflict,  // reported only by Undo: a change of the user's that it could not revert
  };
  Kind kind = Kind::kModified;
  FileType type = FileType::kRegular;
  std::string path;  // relative; empty: the top itself
};

// What Restore or Undo has done, or would do in a dry run.
struct RevertResult {
  std::string from;  // the snapshot that was used
  // A snapshot taken first, whose restore reverses this call; empty if nothing changed. If the caller may take none,
  // and has restored a single file: the path of the replaced version, which begins with a slash, or empty if there is
  // none.
  std::string backup;
  uint64_t reverted = 0, conflicts = 0;
};

// The result of one call of Mirror.
struct MirrorResult {
  std::string snapshot;  // the snapshot that source and target now both have
  FileTime created{};    // when the source's snapshot was taken
  uint64_t files = 0;    // the number of files created, changed or removed in the target
  uint64_t bytes = 0;    // the number of bytes sent to the target
};

}  // namespace shoal

// Plain values of libshoal's C++ API for trash, quotas and snapshots.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

#include "shoal/types.h"

namespace shoal {

// The trash setting that holds somewhere. A plain value.
struct TrashInfo {
  bool on = false;
  std::string directory;  // that has the setting, from the root of the file system; empty: none has
  std::chrono::seconds keep{0};
  uint64_t names = 0;  // in its trash
  uint64_t bytes = 0;
};

// One removed name. A plain value.
struct TrashEntry {
  std::string path;  // relative to the directory that is listed
  FileInfo info;
  FileTime removed{}, expires{};
  uint32_t removed_by = 0;
  bool replaced = false;           // by a rename
  bool directory_removed = false;  // its directory is in the trash, too
};

// A plain value.
struct UndeleteOptions {
  std::string to;  // another path for it; empty: where it was
  // Only what was removed between these. Without `since`: the last run of removals with no pause of five seconds.
  std::optional<FileTime> since, before;
};

// A plain value.
struct UndeleteResult {
  uint64_t names = 0;  // that are back
  uint64_t bytes = 0;
  uint64_t earlier = 0;  // that stay in the trash, because they were removed before that
  uint64_t taken = 0;    // that stay, because another file has the name
};

// The journals, lock files and the like that programs had removed themselves. A plain value.
struct TemporaryFiles {
  bool wanted = false;  // Undelete brings them back, too; a journal can then make its database lose data
  uint64_t left = 0;    // set by Undelete: so many stay in the trash
};

// A quota and its usage, without the directory itself, trash and snapshots. A plain value.
struct QuotaInfo {
  static constexpr uint64_t kUnlimited = UINT64_MAX;

  std::string directory;  // from the root of the file system
  uint64_t inode = 0;     // of that
  uint64_t max_bytes = kUnlimited, max_files = kUnlimited;
  uint64_t bytes = 0;  // the sizes of the regular files
  uint64_t files = 0;  // of all types
  uint64_t directories = 0;
  std::optional<std::chrono::seconds> full_in;  // at the recent rate; nothing: the usage is not growing
};

// A plain value.
struct SnapshotInfo {
  std::string name;
  FileTime created{};
  bool inherited = false;  // it was taken of a directory above
  bool scheduled = false;
  uint64_t bytes = 0;  // of data that was replaced or removed before the next snapshot, not counting copies
};

// A plain value.
struct SnapshotSchedule {
  std::chrono::seconds every{0};  // 0: there is none
  std::chrono::seconds keep{0};
};

// One difference between two states of a tree. A plain value.
struct Change {
  // A rename is a removal and an addition. What is below an added or removed directory is not listed.
  enum class Kind {
    kAdded,
    kRemoved,
    kModified,  // content or attributes; of a directory, not its names or times
    kConflict,  // only from Undo
  };
  Kind kind = Kind::kModified;
  FileType type = FileType::kRegular;
  std::string path;  // relative; empty: the top itself
};

// What Restore or Undo has done, or would do. A plain value.
struct RevertResult {
  std::string from;    // the snapshot that was used
  std::string backup;  // taken first: restoring it reverses this. Empty if nothing was changed
  uint64_t reverted = 0, conflicts = 0;
};

// One round of Mirror. A plain value.
struct MirrorResult {
  std::string snapshot;  // that both sides have now
  FileTime created{};    // of the source's
  uint64_t files = 0;    // made, changed or removed
  uint64_t bytes = 0;    // sent
};

}  // namespace shoal

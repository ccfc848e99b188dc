// BackupMarks: which chunks the metadata backups may refer to. This is tracked by chunk id, because ids only grow,
// whereas a clock can be set back.
#pragma once

#include <atomic>
#include <cstdint>

namespace shoal::meta {

// For each kind of metadata backup, the highest chunk id that such a backup may refer to, including backups by earlier
// metaservers. Any thread.
struct BackupMarks {
  static constexpr uint64_t kAll = UINT64_MAX;  // stands for an unknown highest chunk id, as while a backup is starting
  std::atomic<uint64_t> scheduled{kAll};        // the highest chunk id in scheduled backups; 0 if none are made
  std::atomic<int64_t> scheduled_for_ns{0};     // how long a scheduled backup is kept
  std::atomic<uint64_t> manual{kAll};
  // When the last manual backup of this metaserver began. This time may not be stored in the database yet.
  std::atomic<int64_t> manual_ns{0};
  // These fields describe the backup stored on chunkservers. Namespace thread only.
  uint64_t cluster = 0;
  int64_t cluster_begun_ns = 0;  // when the last attempt to back up to chunkservers began
  // The backup on chunkservers has all changes up to this time. 0 if none is known yet; INT64_MAX if such backups are
  // off.
  int64_t cluster_ns = INT64_MAX;
};

}  // namespace shoal::meta

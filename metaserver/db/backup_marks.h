// BackupMarks: which chunks the metadata backups may refer to. This is tracked by chunk id, because ids only grow,
// whereas a clock can be set back.
#pragma once

#include <atomic>
#include <cstdint>

namespace shoal::meta {

// For each kind of metadata backup, the highest chunk id that such a backup may refer to, including backups by earlier
// metaservers. Any thread.
struct BackupMarks {
  static constexpr uint64_t kAll = UINT64_MAX;  // the highest id is unknown, as while a backup is starting
  std::atomic<uint64_t> scheduled{kAll};        // 0 if no scheduled backups are made
  std::atomic<int64_t> scheduled_for_ns{0};     // how long a scheduled backup is kept
  std::atomic<uint64_t> manual{kAll};
  std::atomic<int64_t> manual_ns{0};  // when the last manual backup began here; the database may not record it
  // These fields describe the backup stored on chunkservers. Namespace thread only.
  uint64_t cluster = 0;
  int64_t cluster_begun_ns = 0;    // when the last attempt at that backup began
  int64_t cluster_ns = INT64_MAX;  // the backup has all changes up to this time; INT64_MAX: there is none
};

}  // namespace shoal::meta

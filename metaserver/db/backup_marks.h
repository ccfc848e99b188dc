// BackupMarks: which chunks the metadata backups may name. Ids tell that, as they only grow; a clock can be set back.
#pragma once

#include <atomic>
#include <cstdint>

namespace shoal::meta {

// No backup of that kind, nor one of an earlier metaserver, names a chunk with a higher id. Any thread.
struct BackupMarks {
  static constexpr uint64_t kAll = UINT64_MAX;  // not known, as while a backup begins
  std::atomic<uint64_t> scheduled{kAll};        // 0: none are made
  std::atomic<int64_t> scheduled_for_ns{0};     // how long one of those is kept
  std::atomic<uint64_t> manual{kAll};
  std::atomic<int64_t> manual_ns{0};  // when the last manual one began here, which the database may not know
  // Of the backup that chunkservers keep; namespace thread.
  uint64_t cluster = 0;
  int64_t cluster_begun_ns = 0;    // of the last attempt
  int64_t cluster_ns = INT64_MAX;  // it has all changes up to then; INT64_MAX: none is kept
};

}  // namespace shoal::meta

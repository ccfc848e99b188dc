// BackupMarks: which chunks the metadata backups may name. Ids tell that, as they only grow; a clock can be set back.
#pragma once

#include <atomic>
#include <cstdint>

namespace shoal::meta {

// No backup of either kind, nor one of an earlier metaserver, names a chunk with a higher id. Any thread.
struct BackupMarks {
  static constexpr uint64_t kAll = UINT64_MAX;  // not known, as while a backup begins
  std::atomic<uint64_t> scheduled{kAll};        // 0: none are made
  std::atomic<uint64_t> manual{kAll};
  std::atomic<int64_t> manual_ns{0};  // when the last manual one began here, which the database may not know
};

}  // namespace shoal::meta

// How LevelDB is read here: every block that comes from the disk is compared with its checksum.
#pragma once

#include <leveldb/options.h>

namespace shoal::meta {

// Returns read options that verify every block's checksum. With its default read options, LevelDB would return a record
// with a flipped bit.
inline leveldb::ReadOptions Verified(const leveldb::Snapshot* snapshot = nullptr, bool fill_cache = true) {
  leveldb::ReadOptions options;
  options.verify_checksums = true;
  options.snapshot = snapshot;
  options.fill_cache = fill_cache;
  return options;
}

}  // namespace shoal::meta

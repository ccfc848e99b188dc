// LevelDB's manifest: which files make up a database.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "common/base/result.h"
#include "common/os/files.h"
#include "metaserver/db/leveldb_format.h"

namespace shoal::meta {

// The content of a LevelDB manifest, up to any damage.
struct Manifest {
  std::string path;
  uint64_t first_log = 0;  // logs with lower numbers have been flushed into tables
  uint64_t next_file = 0;  // the next file number that LevelDB would assign after a crash
  // LevelDB's last sequence number at the time when `first_log` became the oldest live log. `log_was_empty` is true if
  // that happened as the database was opened, when that log was still empty.
  uint64_t last_sequence = 0;
  bool log_was_empty = false;
  std::map<uint64_t, KeyRange> tables;
  std::map<uint64_t, uint64_t> sizes;  // the tables' sizes in bytes, by file number
  // `damaged_at` is the offset of the manifest's first damage, if any; records after it are ignored. `only_its_end` is
  // true if no record follows the damage, as after a power cut.
  std::optional<size_t> damaged_at;
  bool only_its_end = false;
};

Result<Manifest> ReadManifest(Files& files, const std::string& path);

// Returns the highest file number that the database in `dir`, which may be open, will never assign again. This holds
// even after a crash, when LevelDB reuses the numbers that its manifest had not recorded. Returns 0 if the manifest
// can't be read or synced. Blocks.
uint64_t NewestFile(Files& files, const std::string& dir);

// Returns the path of the manifest that dir/CURRENT names. Fails with kNotFound if CURRENT is missing, and with
// kCorrupt if it names no manifest.
Result<std::string> CurrentManifest(Files& files, const std::string& dir);

// Returns whether `dir` holds a database; false if it holds at most the remains of an interrupted creation. If files
// are missing, fails with kCorrupt, naming them and the remedy. Call this before opening: without CURRENT, LevelDB
// would create a new database and delete all tables, and without the log it would open an older state.
Result<bool> CheckFiles(Files& files, const std::string& dir);

}  // namespace shoal::meta

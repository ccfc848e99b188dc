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

// What a manifest says, as far as it can be read. A plain value.
struct Manifest {
  std::string path;
  uint64_t first_log = 0;  // logs with a lower number are in tables
  uint64_t next_file = 0;  // the number of the next file; LevelDB goes on from it after a crash
  // LevelDB's number of the last change when `first_log` became the first. If that was when the database was opened,
  // the log was still empty.
  uint64_t last_sequence = 0;
  bool log_was_empty = false;
  std::map<uint64_t, KeyRange> tables;
  std::map<uint64_t, uint64_t> sizes;  // of those
  // Where it is damaged, and whether that is its end, as a power cut leaves it. Records behind damage do not count.
  std::optional<size_t> damaged_at;
  bool only_its_end = false;
};

Result<Manifest> ReadManifest(Files& files, const std::string& path);

// The highest number of a file of the database in `dir`, which may be open, that no later file can get: also not after
// a crash, when LevelDB gives those again that its manifest had not counted yet. 0: the manifest can't be read. Blocks.
uint64_t NewestFile(Files& files, const std::string& dir);

// The path of the manifest that dir/CURRENT names. kNotFound: there is no CURRENT. kCorrupt: it names none.
Result<std::string> CurrentManifest(Files& files, const std::string& dir);

// Whether there is a database in `dir`. LevelDB makes a new one where CURRENT is missing, and deletes all tables then;
// where the log is missing it opens an older state. So neither is left to it: kCorrupt says which files are missing,
// and how to mend it. False: there is nothing but what the death of a process that was making a new one leaves.
Result<bool> CheckFiles(Files& files, const std::string& dir);

}  // namespace shoal::meta

// PinnedTables: one state of an open database, as the tables and the index of a backup.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "metaserver/backup/format.h"

namespace shoal::meta {

class Database;

// Captures one state of the open database for a backup, and keeps LevelDB from deleting its table files until they are
// released or this object is destroyed. Reports damaged tables to the DamageWatch too. A `table` argument is a position
// in index().tables. One thread at a time; the calls block.
class PinnedTables {
 public:
  // Table checksums by path; LevelDB reuses no path while the database is open.
  using Checksums = std::map<std::string, uint64_t>;

  PinnedTables(Files& files, Database& database) : files_(files), database_(database) {}
  ~PinnedTables();
  PinnedTables(const PinnedTables&) = delete;
  PinnedTables& operator=(const PinnedTables&) = delete;

  // Captures the current state of the database. Does not yet fill in the tables' checksums.
  Status Pin();
  // Fills in the tables' checksums from `known`, and removes the entries of other files from `known`. Returns the
  // tables whose checksums Identify must still compute.
  std::vector<size_t> Recognize(Checksums* known);
  Status Identify(size_t table, Checksums* known);
  Status CheckBlocks(size_t table);
  void Release(size_t table);
  // Builds the backup's header from the database's first records. Reads the tables in the directory `copies`, or the
  // database's own if `copies` is empty.
  Result<BackupHeader> Header(int64_t time_ns, const std::string& copies = {}) const;

  BackupIndex& index() { return index_; }
  std::string PathOf(size_t table) const;

 private:
  std::unexpected<Error> OfDatabase(const Error& error);

  Files& files_;
  Database& database_;
  BackupIndex index_;
  std::vector<std::string> names_;  // the tables' file names in the database's directory
  uint64_t newest_file_ = 0;
};

// Verifies each block of the table file at `path` against LevelDB's checksums.
Status CheckAllBlocks(Files& files, const std::string& path);

}  // namespace shoal::meta

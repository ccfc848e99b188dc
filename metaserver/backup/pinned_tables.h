// PinnedTables: one state of an open database, as the tables and the index of a backup.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "metaserver/backup/format.h"

namespace shoal::meta {

class Database;

// LevelDB deletes none of the tables until they are released, or this is destroyed. Damage that it finds in them is
// also told to the DamageWatch. Tables are named by their place in index(). One thread at a time; the calls block.
class PinnedTables {
 public:
  using Checksums = std::map<std::string, uint64_t>;  // by path: those don't repeat while the database is open

  PinnedTables(Files& files, Database& database) : files_(files), database_(database) {}
  ~PinnedTables();
  PinnedTables(const PinnedTables&) = delete;
  PinnedTables& operator=(const PinnedTables&) = delete;

  // Takes the present state. The tables' checksums are still missing then.
  Status Pin();
  // Fills in those that are `known`, drops the rest of that, and returns the tables that need Identify.
  std::vector<size_t> Recognize(Checksums* known);
  Status Identify(size_t table, Checksums* known);
  Status CheckBlocks(size_t table);
  void Release(size_t table);
  // Reads the first records: from the tables' copies in `copies`, or else from the database's own.
  Result<BackupHeader> Header(int64_t time_ns, const std::string& copies = {}) const;

  BackupIndex& index() { return index_; }
  std::string PathOf(size_t table) const;

 private:
  std::unexpected<Error> OfDatabase(const Error& error);

  Files& files_;
  Database& database_;
  BackupIndex index_;
  std::vector<std::string> names_;  // in the database
  uint64_t newest_file_ = 0;
};

// Compares a table with LevelDB's own checksums.
Status CheckAllBlocks(Files& files, const std::string& path);

}  // namespace shoal::meta

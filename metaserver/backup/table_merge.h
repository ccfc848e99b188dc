// TableMerge: the records of a backup that consists of LevelDB's tables.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "metaserver/db/table_reader.h"

namespace shoal::meta {

// One table file in the directory of a backup.
struct BackupTable {
  uint64_t checksum = 0, size = 0;
  uint64_t unverified = 0;  // how many backups have linked this table since it was last verified
  std::string first_key;
  std::string file;  // the file's name if it differs from Name(); not stored in the backup

  // Returns a file name made of the checksum and size. LevelDB's file numbers would not do, as they repeat after a
  // restore and on another metaserver.
  std::string Name() const;
  std::string PathIn(const std::string& dir) const { return dir + "/" + (file.empty() ? Name() : file); }
};

// The contents of an incremental backup: LevelDB's tables, and the changes that were only in its logs.
struct BackupIndex {
  std::vector<BackupTable> tables;
  std::map<std::string, std::optional<std::string>> recent;  // changes newer than all tables; nullopt is a deletion
};

// Returns the checksum of a whole table file. If `copy` is set, also writes the bytes there. Fails with kCorrupt if the
// file's size is not `size`.
Result<uint64_t> ChecksumOfTable(Files& files, const std::string& path, uint64_t size, DiskWindow::Source source,
                                 DiskFile* copy = nullptr);
// Reads the file of `table` in `dir` from the disk. Fails with kCorrupt if it is missing, or has the wrong size or
// checksum.
Status VerifyTable(Files& files, const std::string& dir, const BackupTable& table);

// Iterates over a backup's tables, yielding the newest value of each key in ascending key order. LevelDB can't be used
// for this, as it writes into a directory that it opens. Each table is verified before use, and is open only while the
// iteration is within its key range. One thread. Fails with kCorrupt or a read error.
class TableMerge {
 public:
  TableMerge(Files& files, std::string dir, BackupIndex index);
  // Reads the next record. Returns false at the end.
  Result<bool> Next(std::string* key, std::string* value);

 private:
  // A sorted source of entries: one table, or the changes from the logs.
  struct Run {
    std::unique_ptr<TableReader> table;
    size_t next_block = 0;
    std::vector<TableReader::Entry> entries;
    size_t at = 0;
    TableReader::Entry& front() { return entries[at]; }
  };
  Status OpenDue();
  Status Refill();
  Run* First();

  Files& files_;
  const std::string dir_;
  std::vector<BackupTable> closed_;  // tables not yet opened; the next to open is at the back
  std::vector<Run> runs_;
  std::string last_key_;
};

}  // namespace shoal::meta

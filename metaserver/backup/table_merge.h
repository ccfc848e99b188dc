// TableMerge: the records of a backup that consists of LevelDB's tables.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "metaserver/db/table_reader.h"

namespace shoal::meta {

// One table in the directory of a backup. A plain value.
struct BackupTable {
  uint64_t checksum = 0, size = 0;
  uint64_t unverified = 0;  // backups that have taken it over since it was last read
  std::string first_key;
  std::string file;  // its name, where that is not Name(); never stored

  // By its content: LevelDB's numbers repeat after a restore, and on another member.
  std::string Name() const;
  std::string PathIn(const std::string& dir) const { return dir + "/" + (file.empty() ? Name() : file); }
};

// What such a backup consists of. A plain value.
struct BackupIndex {
  std::vector<BackupTable> tables;
  std::map<std::string, std::optional<std::string>> recent;  // newer than all tables; nothing: deleted
};

// The checksum of a whole table. With `copy`, the bytes are also written there. kCorrupt: it has another size.
Result<uint64_t> ChecksumOfTable(Files& files, const std::string& path, uint64_t size, DiskWindow::Source source,
                                 DiskFile* copy = nullptr);
// kCorrupt: the disk has something else in `dir`, or nothing.
Status VerifyTable(Files& files, const std::string& dir, const BackupTable& table);

// Gives the newest value of each key, ascending. LevelDB itself would have to write into the directory to open it. Each
// table is verified before anything of it is given, and is open only while its keys are due. One thread. Errors:
// kCorrupt, and those of reading.
class TableMerge {
 public:
  TableMerge(Files& files, std::string dir, BackupIndex index);
  // False: that was all.
  Result<bool> Next(std::string* key, std::string* value);

 private:
  // Entries in their order: of a table, or the recent ones.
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
  std::vector<BackupTable> closed_;  // the next one last
  std::vector<Run> runs_;
  std::string last_key_;
};

}  // namespace shoal::meta

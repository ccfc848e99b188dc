// TableReader: which parts of a LevelDB table are damaged, and which keys they had.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/os/files.h"
#include "metaserver/db/disk_window.h"
#include "metaserver/db/leveldb_format.h"

namespace shoal::meta {

// Compares the blocks of a table with their checksums, as the disk has them
// (https://github.com/google/leveldb/blob/1.23/doc/table_format.md). What it says of keys is never too little: a
// damaged block had none outside of its range. One thread.
class TableReader {
 public:
  // A block of records. A plain value.
  struct Block {
    uint64_t offset = 0, size = 0;
    KeyRange keys;
  };
  // kCorrupt, kIo: the table as a whole can't be read, as its index is damaged. kNotFound: LevelDB has deleted it.
  static Result<std::unique_ptr<TableReader>> Open(Files& files, const std::string& path);

  const std::vector<Block>& blocks() const { return blocks_; }
  uint64_t size() const { return size_; }
  Status Check(const Block& block);

  // One change of a key. A plain value.
  struct Entry {
    std::string key;
    uint64_t sequence = 0;             // higher is later
    std::optional<std::string> value;  // nothing: it was deleted
  };
  // Ascending by key, the latest of each first.
  Result<std::vector<Entry>> Read(const Block& block);

 private:
  TableReader(std::unique_ptr<DiskFile> file, std::string path)
      : window_(std::move(file), DiskWindow::Source::kDisk), path_(std::move(path)) {}
  Status ReadIndex(uint64_t file_size);
  Result<std::string_view> ReadBlock(uint64_t offset, uint64_t size);
  Result<std::string_view> ReadEntries(uint64_t offset, uint64_t size);
  std::unexpected<Error> Damaged(const std::string& what) const;

  DiskWindow window_;
  const std::string path_;
  uint64_t size_ = 0;
  std::vector<Block> blocks_;
};

// Whether an error of a TableReader tells of damage. Else it says nothing of the table: no descriptor was left, for
// example.
inline bool IsDamage(const Error& error) { return error.code == ErrorCode::kCorrupt || error.code == ErrorCode::kIo; }

}  // namespace shoal::meta

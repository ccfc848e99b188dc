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

// Reads a LevelDB table file from the disk, and verifies its blocks' checksums
// (https://github.com/google/leveldb/blob/1.23/doc/table_format.md). A block's reported key range may be too wide, but
// includes all its keys, even if the block is damaged. One thread.
class TableReader {
 public:
  // The location and key range of one data block.
  struct Block {
    uint64_t offset = 0, size = 0;
    KeyRange keys;
  };
  // Opens a table and reads its index. Fails with kCorrupt or kIo if the index is damaged, which makes the whole table
  // unreadable, and with kNotFound if LevelDB has deleted the file.
  static Result<std::unique_ptr<TableReader>> Open(Files& files, const std::string& path);

  const std::vector<Block>& blocks() const { return blocks_; }
  uint64_t size() const { return size_; }
  Status Check(const Block& block);

  // One write or deletion of a key.
  struct Entry {
    std::string key;
    uint64_t sequence = 0;             // higher is later
    std::optional<std::string> value;  // nullopt for a deletion
  };
  // Returns the block's entries in ascending key order, newest first for each key.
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

// Returns whether a TableReader error means that the table is damaged. Other errors, such as running out of
// descriptors, say nothing about the table.
inline bool IsDamage(const Error& error) { return error.code == ErrorCode::kCorrupt || error.code == ErrorCode::kIo; }

}  // namespace shoal::meta

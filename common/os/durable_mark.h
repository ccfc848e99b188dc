// DIR/check.durable: how far the metadata was durable (docs/internals/formats.md).
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "common/os/files.h"

namespace shoal {

inline constexpr char kDurableFile[] = "check.durable";

// Says what a metaserver's database must have at least. One lies beside the database, as LevelDB takes a log that was
// cut short for a whole one; and one in each data directory, as the metaserver's may come back older as a whole. It is
// never synced, so it may say too little or nothing, but never too much. One thread at a time; the calls block.
class DurableMark {
 public:
  // A plain value.
  struct Mark {
    std::string cluster;
    uint32_t incarnation = 0;
    uint64_t txn = 0;
    bool of_primary = false;  // in a data directory: a metaserver with standbys has told it
  };
  // Nothing: there is none that can be read.
  static std::optional<Mark> Read(Files& files, const std::string& data);

  // The file is made or opened by the first Raise.
  DurableMark(Files& files, std::string data, Mark mark)
      : files_(files), data_(std::move(data)), mark_(std::move(mark)) {}
  // After the database was synced. A failure only leaves the file behind.
  void Raise(uint64_t txn);

 private:
  Files& files_;
  const std::string data_;
  Mark mark_;
  std::unique_ptr<DiskFile> file_;
};

}  // namespace shoal

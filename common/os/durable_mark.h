// The file DIR/check.durable, which records the last metadata transaction known to be durable
// (docs/internals/formats.md).
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "common/os/files.h"

namespace shoal {

inline constexpr char kDurableFile[] = "check.durable";

// A file that names a transaction which the metaserver's database must contain, so that a loss can be detected. The
// metaserver keeps such a file beside its database, because LevelDB does not notice a truncated log. Each chunkserver
// data directory has one too, because the metaserver's whole directory may be replaced by an older copy. The file is
// never synced, so it may be outdated or missing, but it names only durable transactions. One thread at a time; the
// calls block.
class DurableMark {
 public:
  // The contents of the file.
  struct Mark {
    std::string cluster;
    uint32_t incarnation = 0;
    uint64_t txn = 0;
    // In a chunkserver's file: whether `txn` came from a metaserver that has standbys. If not, the chunkserver ignores
    // `txn` when it connects to a metaserver that has them.
    bool of_primary = false;
  };
  // Reads the file in the directory `data`. Returns nullopt if it is missing or damaged.
  static std::optional<Mark> Read(Files& files, const std::string& data);

  // Does no I/O: the file is created or opened when Raise first writes to it.
  DurableMark(Files& files, std::string data, Mark mark)
      : files_(files), data_(std::move(data)), mark_(std::move(mark)) {}
  // Records that transactions up to `txn` are durable. Call it after the database was synced. If writing fails, the
  // file just stays outdated.
  void Raise(uint64_t txn);

 private:
  Files& files_;
  const std::string data_;
  Mark mark_;
  std::unique_ptr<DiskFile> file_;
};

}  // namespace shoal

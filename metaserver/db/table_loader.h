// TableLoader: puts records that come in order straight into tables of a LevelDB that is closed.
#pragma once

#include <memory>
#include <string>

#include "common/base/result.h"
#include "common/os/files.h"

namespace leveldb {
class WriteBatch;
struct Options;
}  // namespace leveldb

namespace shoal::meta {

// That spares them the log and the memory table, and leaves the upper levels free for later changes. The database must
// have had a write, and all keys that it has ever had must lie before the new ones. Blocks; one thread. After an error
// the records are not in the database.
class TableLoader {
 public:
  // `options`: what the database is opened with.
  static Result<std::unique_ptr<TableLoader>> Begin(Files& files, const std::string& dir,
                                                    const leveldb::Options& options);
  ~TableLoader();

  // kCorrupt: it deletes something, or its keys are not ascending from those before.
  Status Add(const leveldb::WriteBatch& records);
  // Makes the tables a part of the database, durably.
  Status Finish();

 private:
  struct Impl;
  explicit TableLoader(std::unique_ptr<Impl> impl);
  const std::unique_ptr<Impl> impl_;
};

}  // namespace shoal::meta

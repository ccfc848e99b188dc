// Finds what is lost when metadata restored from a backup replaces the old metadata.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace leveldb {
class DB;
}

namespace shoal::meta {

// The names and file sizes that a restore loses: names that were created or pointed to another inode after the backup,
// and files that grew after it.
struct Lacking {
  // One affected file. `path` is relative to the root of the file system, without a leading "/".
  struct File {
    std::string path;
    bool shorter = false;  // the file still exists, but was longer before the restore
  };
  uint64_t names = 0, shorter = 0;
  std::vector<File> files;  // a limited sample of the affected files
  bool complete = true;     // all of the old metadata was readable, so the counts are exact
};

// Compares the names and file sizes in the two databases, and lists up to `most` affected files. Blocks; any thread.
Lacking FindLacking(leveldb::DB* old, leveldb::DB* restored, size_t most = 1000);

}  // namespace shoal::meta

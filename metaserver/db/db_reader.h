// DbReader: how a thread that may block reads LevelDB, past the Store's cache. cursor.h reads ranges with it.
#pragma once

#include <atomic>
#include <optional>
#include <string>

#include "metaserver/db/store.h"

namespace leveldb {
class Snapshot;
}

namespace shoal::meta {

// kCorrupt, with the key's name and the next step.
std::unexpected<Error> Unparsable(const Key& key);
// Errors: Unparsable.
Status ParseRecord(const Key& key, std::string_view value, Message* record);

// A plain value, which what it points to outlives. Checksums are always verified. Errors: kIo, Unparsable.
struct DbReader {
  leveldb::DB* db = nullptr;
  const leveldb::Snapshot* snapshot = nullptr;  // null: the newest state
  bool fill_cache = true;                       // false for long scans, which would evict what requests need
  const std::atomic<bool>* stop = nullptr;      // cancels cursors when it is set

  Result<std::optional<std::string>> FindBytes(const Key& key) const;
  // False: there is none, and `record` is unchanged.
  Result<bool> Find(const Key& key, Message* record) const;
  // An empty record if there is none.
  template <typename T>
  Result<T> Read(const Key& key) const {
    T record;
    TRY(Find(key, &record));
    return record;
  }
};

}  // namespace shoal::meta

// DbReader: reads LevelDB directly, bypassing the Store's cache, on a thread that may block. For ranges, see cursor.h.
#pragma once

#include <atomic>
#include <optional>
#include <string>

#include "metaserver/db/store.h"

namespace leveldb {
class Snapshot;
}

namespace shoal::meta {

// Returns a kCorrupt error that names the unparsable record and tells the operator what to do.
std::unexpected<Error> Unparsable(const Key& key);
// Parses `value` into `record`. Fails with a kCorrupt error that names `key`.
Status ParseRecord(const Key& key, std::string_view value, Message* record);

// A LevelDB handle with read options. The objects that it points to must outlive it. Reads always verify checksums, and
// fail with kIo, or with kCorrupt for an unparsable record.
struct DbReader {
  leveldb::DB* db = nullptr;
  const leveldb::Snapshot* snapshot = nullptr;  // null: the newest state
  bool fill_cache = true;                       // false for long scans, which would evict what requests need
  const std::atomic<bool>* stop = nullptr;      // cancels cursors when it is set

  Result<std::optional<std::string>> FindBytes(const Key& key) const;
  // Reads the record at `key`. Returns false, leaving `record` unchanged, if there is none.
  Result<bool> Find(const Key& key, Message* record) const;
  // Returns the record at `key`, or an empty record if there is none.
  template <typename T>
  Result<T> Read(const Key& key) const {
    T record;
    TRY(Find(key, &record));
    return record;
  }
};

}  // namespace shoal::meta

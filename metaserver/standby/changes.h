// Serializes a LevelDB write batch for the standbys' log (docs/internals/formats.md), since LevelDB does not expose a
// batch's own bytes. Any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace leveldb {
class WriteBatch;
}

namespace shoal::meta::standby {

void AppendChanges(const leveldb::WriteBatch& batch, std::string* changes);
// Parses `changes` into `batch`. Returns false if they are malformed. If they write the record that describes the
// cluster, sets `cluster` to its new value. Skips keys that sort after `last_key`.
bool ReadChanges(std::string_view changes, leveldb::WriteBatch* batch, std::string_view* cluster,
                 std::optional<std::string_view> last_key = {});

}  // namespace shoal::meta::standby

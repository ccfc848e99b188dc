// The changes of a group as bytes (docs/internals/formats.md): LevelDB does not give those of its batches away. Any
// thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace leveldb {
class WriteBatch;
}

namespace shoal::meta::standby {

void AppendChanges(const leveldb::WriteBatch& batch, std::string* changes);
// Adds them to the batch. False: they are none. `cluster` is set to the cluster record, if they change it.
// Changes of keys beyond `last_key` are left out.
bool ReadChanges(std::string_view changes, leveldb::WriteBatch* batch, std::string_view* cluster,
                 std::optional<std::string_view> last_key = {});

}  // namespace shoal::meta::standby

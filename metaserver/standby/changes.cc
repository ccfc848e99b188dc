// Compiled without RTTI, as LevelDB itself is: its Handler has no type information to derive from.
#include "metaserver/standby/changes.h"

#include <leveldb/write_batch.h>

#include <cstdint>
#include <cstring>

#include "common/base/result.h"
#include "metaserver/db/keys.h"

namespace shoal::meta::standby {
namespace {

constexpr uint32_t kDeleted = UINT32_MAX;  // a value length that marks a deletion

struct Lengths {
  uint32_t key, value;
};

class Encoder : public leveldb::WriteBatch::Handler {
 public:
  explicit Encoder(std::string* out) : out_(out) {}
  void Put(const leveldb::Slice& key, const leveldb::Slice& value) override {
    Begin(key, static_cast<uint32_t>(value.size()));
    out_->append(value.data(), value.size());
  }
  void Delete(const leveldb::Slice& key) override { Begin(key, kDeleted); }

 private:
  void Begin(const leveldb::Slice& key, uint32_t value_length) {
    const Lengths lengths{static_cast<uint32_t>(key.size()), value_length};
    out_->append(reinterpret_cast<const char*>(&lengths), sizeof lengths);
    out_->append(key.data(), key.size());
  }
  std::string* out_;
};

}  // namespace

void AppendChanges(const leveldb::WriteBatch& batch, std::string* changes) {
  Encoder encoder(changes);
  CHECK(batch.Iterate(&encoder).ok());
}

bool ReadChanges(std::string_view changes, leveldb::WriteBatch* batch, std::string_view* cluster,
                 std::optional<std::string_view> last_key) {
  const Key cluster_key = ClusterKeyOf();
  while (!changes.empty()) {
    Lengths lengths{};
    if (changes.size() < sizeof lengths) return false;
    std::memcpy(&lengths, changes.data(), sizeof lengths);
    changes.remove_prefix(sizeof lengths);
    const size_t value = lengths.value == kDeleted ? 0 : lengths.value;
    if (changes.size() < lengths.key + value) return false;
    const std::string_view name = changes.substr(0, lengths.key);
    const leveldb::Slice key(name.data(), name.size());
    const bool wanted = !last_key || name <= *last_key;
    if (wanted && lengths.value == kDeleted) {
      batch->Delete(key);
    } else if (wanted) {
      batch->Put(key, {changes.data() + lengths.key, value});
      if (name == cluster_key.view()) *cluster = changes.substr(lengths.key, value);
    }
    changes.remove_prefix(lengths.key + value);
  }
  return true;
}

}  // namespace shoal::meta::standby

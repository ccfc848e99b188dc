#include "metaserver/db/db_reader.h"

#include <google/protobuf/message_lite.h>
#include <leveldb/db.h>

#include "metaserver/db/slice.h"
#include "metaserver/db/verified.h"

namespace shoal::meta {

std::unexpected<Error> Unparsable(const Key& key) {
  return Fail(ErrorCode::kCorrupt, key.ToString() + " can't be parsed; run 'shoal meta check'");
}

Status ParseRecord(const Key& key, std::string_view value, Message* record) {
  if (!record->ParseFromArray(value.data(), static_cast<int>(value.size()))) return Unparsable(key);
  return {};
}

Result<std::optional<std::string>> DbReader::FindBytes(const Key& key) const {
  std::string value;
  const leveldb::Status read = db->Get(Verified(snapshot, fill_cache), SliceOf(key), &value);
  if (read.IsNotFound()) return std::nullopt;
  if (!read.ok()) return Fail(ErrorCode::kIo, "reading " + key.ToString() + ": " + read.ToString());
  return value;
}

Result<bool> DbReader::Find(const Key& key, Message* record) const {
  TRY_ASSIGN(const auto value, FindBytes(key));
  if (!value) return false;
  TRY(ParseRecord(key, *value, record));
  return true;
}

}  // namespace shoal::meta

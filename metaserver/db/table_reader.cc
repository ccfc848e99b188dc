#include "metaserver/db/table_reader.h"

#include <fmt/format.h>

namespace shoal::meta {
namespace {

constexpr size_t kFooter = 48, kBlockTrailer = 5;  // a block's trailer is its compression type and a checksum
constexpr uint32_t kTableMagic[] = {0x8b80fb57, 0xdb477524};

// Consumes one entry of a block. Keys are prefix-compressed, so `*key` must hold the previous key, and is updated in
// place.
bool TakeIndexKey(std::string_view* entries, std::string* key, std::string_view* value) {
  uint64_t shared, own, length;
  if (!TakeNumber(entries, &shared) || !TakeNumber(entries, &own) || !TakeNumber(entries, &length)) return false;
  if (shared > key->size() || own > entries->size() || length > entries->size() - own) return false;
  key->resize(shared);
  *key += entries->substr(0, own);
  *value = entries->substr(own, length);
  entries->remove_prefix(own + length);
  return true;
}

}  // namespace

std::unexpected<Error> TableReader::Damaged(const std::string& what) const {
  return Fail(ErrorCode::kCorrupt, path_ + " is damaged: " + what);
}

Result<std::unique_ptr<TableReader>> TableReader::Open(Files& files, const std::string& path) {
  TRY_ASSIGN(std::unique_ptr<DiskFile> file, files.Open(path, Files::Mode::kRead));
  TRY_ASSIGN(uint64_t size, file->Size());
  std::unique_ptr<TableReader> reader(new TableReader(std::move(file), path));
  reader->size_ = size;
  TRY(reader->ReadIndex(size));
  return reader;
}

Result<std::string_view> TableReader::ReadBlock(uint64_t offset, uint64_t size) {
  TRY_ASSIGN(std::string_view bytes, window_.Read(offset, size + kBlockTrailer));
  if (bytes.size() < size + kBlockTrailer) return Damaged("it was cut off");
  if (MaskedCrc(bytes.substr(0, size + 1)) != Fixed32(bytes.data() + size + 1))
    return Damaged(fmt::format("the block at byte {} does not match its checksum", offset));
  return bytes.substr(0, size + 1);
}

Status TableReader::Check(const Block& block) {
  TRY(ReadBlock(block.offset, block.size));
  return {};
}

// Returns a block's entries, without the array of restart points at its end.
Result<std::string_view> TableReader::ReadEntries(uint64_t offset, uint64_t size) {
  TRY_ASSIGN(std::string_view block, ReadBlock(offset, size));
  if (block.back() != 0) return Fail(ErrorCode::kNotSupported, path_ + " is compressed");
  block.remove_suffix(1);
  const uint64_t restarts = block.size() < 4 ? UINT64_MAX : uint64_t{4} * Fixed32(block.data() + block.size() - 4) + 4;
  if (restarts > block.size()) return Damaged("a block can't be understood");
  block.remove_suffix(restarts);
  return block;
}

Result<std::vector<TableReader::Entry>> TableReader::Read(const Block& block) {
  TRY_ASSIGN(std::string_view left, ReadEntries(block.offset, block.size));
  std::vector<Entry> entries;
  std::string key;
  for (std::string_view value; !left.empty();) {
    if (!TakeIndexKey(&left, &key, &value) || key.size() < 8) return Damaged("a block can't be understood");
    const char* const end = key.data() + key.size();
    const uint64_t tag = uint64_t{Fixed32(end - 4)} << 32 | Fixed32(end - 8);
    Entry& entry = entries.emplace_back(Entry{std::string(UserKey(key)), tag >> 8, {}});
    if ((tag & 0xff) != 0) entry.value = value;
  }
  return entries;
}

Status TableReader::ReadIndex(uint64_t file_size) {
  if (file_size < kFooter) return Damaged("it was cut off");
  TRY_ASSIGN(std::string_view footer, window_.Read(file_size - kFooter, kFooter));
  if (footer.size() < kFooter || Fixed32(footer.data() + kFooter - 8) != kTableMagic[0] ||
      Fixed32(footer.data() + kFooter - 4) != kTableMagic[1])
    return Damaged("its end is not that of a table");
  uint64_t offset, size;
  bool good = TakeNumber(&footer, &offset) && TakeNumber(&footer, &size);  // skip the metaindex block's location
  good = good && TakeNumber(&footer, &offset) && TakeNumber(&footer, &size);
  if (!good || offset >= file_size || size >= file_size) return Damaged("its end names no index");
  TRY_ASSIGN(std::string_view index, ReadEntries(offset, size));
  std::string key, before;  // an index key is at or after its block's last key, and before the next block's first
  for (std::string_view handle; !index.empty();) {
    Block block;
    if (!TakeIndexKey(&index, &key, &handle) || !TakeNumber(&handle, &block.offset) ||
        !TakeNumber(&handle, &block.size) || block.offset >= file_size || block.size >= file_size)
      return Damaged("its index can't be understood");
    block.keys = {before, std::string(UserKey(key))};
    before = block.keys.last;
    blocks_.push_back(std::move(block));
  }
  return {};
}

}  // namespace shoal::meta

// Compiled without RTTI, as LevelDB itself is. The formats are those of its db/dbformat.cc, db/version_edit.cc and
// db/log_writer.cc.
#include "metaserver/db/table_loader.h"

#include <fmt/format.h>
#include <leveldb/comparator.h>
#include <leveldb/env.h>
#include <leveldb/filter_policy.h>
#include <leveldb/table_builder.h>
#include <leveldb/write_batch.h>

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <vector>

#include "metaserver/db/manifest.h"

namespace shoal::meta {
namespace {

constexpr uint64_t kLoadedLevel = 4;  // it holds 10 GB; LevelDB moves the rest down without rewriting it
// What follows a key in a table: it has a value, and the sequence number 1, so every later change is newer.
constexpr std::string_view kLoadedTag("\1\1\0\0\0\0\0\0", 8);

leveldb::Slice WithoutTag(const leveldb::Slice& key) { return {key.data(), key.size() - kLoadedTag.size()}; }

// Of keys with tags, which are not shortened for the index.
class TaggedOrder : public leveldb::Comparator {
 public:
  int Compare(const leveldb::Slice& a, const leveldb::Slice& b) const override {
    return WithoutTag(a).compare(WithoutTag(b));
  }
  const char* Name() const override { return "tagged"; }
  void FindShortestSeparator(std::string*, const leveldb::Slice&) const override {}
  void FindShortSuccessor(std::string*) const override {}
};

class TaggedFilter : public leveldb::FilterPolicy {
 public:
  explicit TaggedFilter(const leveldb::FilterPolicy& plain) : plain_(plain) {}
  const char* Name() const override { return plain_.Name(); }
  void CreateFilter(const leveldb::Slice* keys, int count, std::string* filter) const override {
    std::vector<leveldb::Slice> plain(static_cast<size_t>(count));
    std::transform(keys, keys + count, plain.begin(), WithoutTag);
    plain_.CreateFilter(plain.data(), count, filter);
  }
  bool KeyMayMatch(const leveldb::Slice& key, const leveldb::Slice& filter) const override {
    return plain_.KeyMayMatch(WithoutTag(key), filter);
  }

 private:
  const leveldb::FilterPolicy& plain_;
};

void AppendEditNumber(uint64_t number, std::string* edit) {
  for (; number >= 0x80; number >>= 7) edit->push_back(static_cast<char>(number | 0x80));
  edit->push_back(static_cast<char>(number));
}

// The bytes that add a record to a log of that size.
std::string AsLogRecord(std::string_view record, uint64_t size) {
  constexpr size_t kBlock = 32 << 10, kHeader = 7;
  enum : char { kFull = 1, kFirst, kMiddle, kLast };
  std::string out;
  for (bool first = true; !record.empty(); first = false) {
    if (const size_t left = kBlock - (size + out.size()) % kBlock; left < kHeader) out.append(left, '\0');
    const std::string_view piece = record.substr(0, kBlock - (size + out.size()) % kBlock - kHeader);
    record.remove_prefix(piece.size());
    std::string typed(1, record.empty() ? (first ? kFull : kLast) : (first ? kFirst : kMiddle));
    typed += piece;
    const uint64_t header = MaskedCrc(typed) | uint64_t{piece.size()} << 32;
    for (int i = 0; i < 6; ++i) out.push_back(static_cast<char>(header >> (8 * i)));
    out += typed;
  }
  return out;
}

}  // namespace

struct TableLoader::Impl : leveldb::WriteBatch::Handler {
  enum { kNextFileTag = 3, kNewFileTag = 7 };

  Impl(Files& f, std::string d, const leveldb::Options& o)
      : files(f), dir(std::move(d)), filter(*o.filter_policy), options(o) {
    options.comparator = &order;
    options.filter_policy = &filter;
  }
  ~Impl() override {
    if (builder) builder->Abandon();
  }

  void Put(const leveldb::Slice& key, const leveldb::Slice& value) override {
    if (!status) return;
    if (!last.empty() && key.compare(WithoutTag(last)) <= 0) return Refuse();
    last.assign(key.data(), key.size()).append(kLoadedTag);
    if (!builder) BeginTable();
    if (!status) return;
    builder->Add(last, value);
    if (builder->FileSize() >= options.max_file_size) EndTable();
  }
  void Delete(const leveldb::Slice&) override { Refuse(); }

  void Refuse() { status = Fail(ErrorCode::kCorrupt, "the records for " + dir + " are out of order"); }
  void Note(const leveldb::Status& done) {
    if (status && !done.ok()) status = Fail(ErrorCode::kIo, "writing the new metadata: " + done.ToString());
  }
  void BeginTable() {
    leveldb::WritableFile* made = nullptr;
    Note(options.env->NewWritableFile(fmt::format("{}/{:06}.ldb", dir, number), &made));
    file.reset(made);
    if (status) builder.emplace(options, made);
    first = last;
  }
  void EndTable() {
    Note(builder->Finish());
    for (const uint64_t field : {uint64_t{kNewFileTag}, kLoadedLevel, number++, builder->FileSize()})
      AppendEditNumber(field, &edit);
    for (const std::string* key : {&first, &last}) {
      AppendEditNumber(key->size(), &edit);
      edit += *key;
    }
    builder.reset();
    Note(file->Sync());
    Note(file->Close());
  }

  Files& files;
  const std::string dir;
  const TaggedOrder order{};
  const TaggedFilter filter;
  leveldb::Options options;
  std::string manifest;  // its path
  std::string edit;      // for that
  uint64_t number = 0;   // of the table that is written, or of the next
  std::unique_ptr<leveldb::WritableFile> file;
  std::optional<leveldb::TableBuilder> builder;
  std::string first, last;  // keys of that table, with their tags
  Status status;
};

TableLoader::TableLoader(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
TableLoader::~TableLoader() = default;

Result<std::unique_ptr<TableLoader>> TableLoader::Begin(Files& files, const std::string& dir,
                                                        const leveldb::Options& options) {
  auto impl = std::make_unique<Impl>(files, dir, options);
  TRY_ASSIGN(impl->manifest, CurrentManifest(files, dir));
  TRY_ASSIGN(const Manifest manifest, ReadManifest(files, impl->manifest));
  if (manifest.damaged_at) return Fail(ErrorCode::kCorrupt, manifest.path + " is damaged");
  impl->number = manifest.next_file;
  TRY_ASSIGN(const std::vector<std::string> names, files.List(dir));
  for (const std::string& name : names)  // the manifest may not have counted the newest yet
    impl->number = std::max<uint64_t>(impl->number, std::strtoull(name.c_str(), nullptr, 10) + 1);
  return std::unique_ptr<TableLoader>(new TableLoader(std::move(impl)));
}

Status TableLoader::Add(const leveldb::WriteBatch& records) {
  impl_->Note(records.Iterate(impl_.get()));
  return impl_->status;
}

Status TableLoader::Finish() {
  if (impl_->builder) impl_->EndTable();
  TRY(impl_->status);
  AppendEditNumber(Impl::kNextFileTag, &impl_->edit);
  AppendEditNumber(impl_->number, &impl_->edit);
  TRY_ASSIGN(const std::unique_ptr<DiskFile> manifest, impl_->files.Open(impl_->manifest, Files::Mode::kReadWrite));
  TRY_ASSIGN(const uint64_t size, manifest->Size());
  const std::string bytes = AsLogRecord(impl_->edit, size);
  TRY(manifest->Write(size, {reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size()}));
  return manifest->SyncData();
}

}  // namespace shoal::meta

#include "metaserver/backup/format.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cstring>

#include "common/base/checksum.h"
#include "common/proto/record.pb.h"

namespace shoal::meta {
namespace {

constexpr std::string_view kMagic = "SHOALBAK", kEndMagic = "SHOALEND";
constexpr size_t kHeaderBytes = kBackupHeaderBytes, kUuidBytes = 40, kRecordHead = 16, kTrailerBytes = 48;
constexpr uint32_t kTrailerMark = 0xffffffff;  // in the place of a key's length
constexpr size_t kMaxValue = 64 << 20;
constexpr size_t kBuffer = 1 << 20;
constexpr uint64_t kSyncEvery = 32 << 20;

// Numbers are little-endian.
template <typename T>
void AppendNumber(std::string* out, T number) {
  for (size_t i = 0; i < sizeof number; ++i) out->push_back(static_cast<char>(number >> (8 * i)));
}
template <typename T>
T Get(std::string_view bytes, size_t at) {
  T number = 0;
  for (size_t i = 0; i < sizeof number; ++i) number |= T{static_cast<uint8_t>(bytes[at + i])} << (8 * i);
  return number;
}

std::string EncodeHeader(const BackupHeader& header) {
  std::string out(kMagic);
  AppendNumber<uint32_t>(&out, header.table_bytes ? kBackupIndexFormat : kBackupFormat);
  AppendNumber<uint32_t>(&out, header.incarnation);
  AppendNumber<uint64_t>(&out, header.txn);
  AppendNumber<uint64_t>(&out, static_cast<uint64_t>(header.time_ns));
  out += header.cluster_uuid.substr(0, kUuidBytes);
  out.resize(32 + kUuidBytes, '\0');
  AppendNumber<uint32_t>(&out, header.state_format);
  AppendNumber<uint64_t>(&out, header.newest_file);
  AppendNumber<uint32_t>(&out, header.automatic);
  AppendNumber<uint64_t>(&out, header.table_bytes.value_or(0));
  out.resize(kHeaderBytes - 8, '\0');
  AppendNumber<uint64_t>(&out, Checksum(out));
  return out;
}

// A record's place counts: one that was moved or doubled does not match.
uint64_t RecordChecksum(uint64_t ordinal, std::string_view lengths, std::string_view key, std::string_view value) {
  return Checksum(value, Checksum(key, Checksum(lengths, ordinal)));
}

std::string LengthsOf(std::string_view key, std::string_view value) {
  std::string lengths;
  AppendNumber<uint32_t>(&lengths, static_cast<uint32_t>(key.size()));
  AppendNumber<uint32_t>(&lengths, static_cast<uint32_t>(value.size()));
  return lengths;
}

void AddToTrailer(BackupTrailer* trailer, uint64_t checksum, size_t bytes) {
  trailer->records++;
  trailer->bytes += bytes;
  trailer->digest = Checksum(&checksum, sizeof checksum, trailer->digest);
}

std::string EncodeTrailer(const BackupTrailer& trailer) {
  std::string out;
  AppendNumber<uint32_t>(&out, kTrailerMark);
  AppendNumber<uint32_t>(&out, 0);
  out += kEndMagic;
  AppendNumber<uint64_t>(&out, trailer.records);
  AppendNumber<uint64_t>(&out, trailer.bytes);
  AppendNumber<uint64_t>(&out, trailer.digest);
  AppendNumber<uint64_t>(&out, Checksum(out));
  return out;
}

std::span<const uint8_t> Bytes(std::string_view text) {
  return {reinterpret_cast<const uint8_t*>(text.data()), text.size()};
}

std::string DirectoryOf(const std::string& path) {
  size_t slash = path.rfind('/');
  if (slash == std::string::npos) return ".";
  return slash == 0 ? "/" : path.substr(0, slash);
}

}  // namespace

Result<BackupHeader> HeaderOf(const HeadRecords& records) {
  pb::ClusterRecord cluster;
  pb::LifeRecord life;
  pb::CommitRecord commit;
  if (!cluster.ParseFromString(records.get(ClusterKeyOf())) || cluster.uuid().empty() ||
      !life.ParseFromString(records.get(LifeKey())) || life.incarnation() == 0 ||
      !commit.ParseFromString(records.get(CommitKey())) || commit.txn() == 0) {
    return Fail(ErrorCode::kCorrupt,
                "this is not a metaserver's metadata: it has no cluster, incarnation or commit record");
  }
  return BackupHeader{cluster.uuid(), life.incarnation(), cluster.format(), commit.txn(), records.time_ns};
}

bool IsBackupDirectory(Files& files, const std::string& path) {
  const Result<std::unique_ptr<DiskFile>> index = files.Open(path + "/" + kBackupIndex, Files::Mode::kRead);
  std::string magic(kMagic.size(), '\0');
  return index && (*index)->Read(0, {reinterpret_cast<uint8_t*>(magic.data()), magic.size()}) && magic == kMagic;
}

// ---- writing ----

BackupWriter::BackupWriter(Files& files, std::string path)
    : files_(files), path_(std::move(path)), temporary_(fmt::format("{}.{}.partial", path_, ::getpid())) {}

Result<std::unique_ptr<BackupWriter>> BackupWriter::Create(Files& files, const std::string& path) {
  TRY_ASSIGN(bool there, files.Exists(path));
  if (there) {
    return Fail(ErrorCode::kExists, path + " already exists: backups are never overwritten, name another file");
  }
  std::unique_ptr<BackupWriter> writer(new BackupWriter(files, path));
  if (Status gone = files.Unlink(writer->temporary_); !gone && gone.error().code != ErrorCode::kNotFound) {
    return Fail(gone.error());
  }
  TRY_ASSIGN(writer->file_, files.Open(writer->temporary_, Files::Mode::kCreate));
  return writer;
}

Result<std::string> BackupWriter::Encode(const BackupHeader& header, const BackupIndex& index) {
  BackupWriter writer(RealFiles(), "");
  TRY(writer.Begin(header));
  TRY(writer.Add(index));
  return std::move(writer.buffer_) + EncodeTrailer(writer.trailer_);
}

BackupWriter::~BackupWriter() {
  if (named_ || !file_) return;
  file_.reset();
  (void)files_.Unlink(temporary_);
}

Status BackupWriter::Put(std::string_view bytes) {
  buffer_ += bytes;
  return file_ && buffer_.size() >= kBuffer ? Flush() : Status();
}

Status BackupWriter::Flush() {
  TRY(file_->Write(offset_, Bytes(buffer_)));
  offset_ += buffer_.size();
  buffer_.clear();
  if (offset_ - synced_ < kSyncEvery) return {};
  synced_ = offset_;  // others who sync wait for no more than that
  return file_->SyncData();
}

Status BackupWriter::Begin(const BackupHeader& header) { return Put(EncodeHeader(header)); }

Status BackupWriter::Add(std::string_view key, std::string_view value) {
  if (key.empty() || key <= last_key_) return Fail(ErrorCode::kInternal, "the records of a backup must be in order");
  std::string head = LengthsOf(key, value);
  uint64_t checksum = RecordChecksum(trailer_.records, head, key, value);
  AppendNumber<uint64_t>(&head, checksum);
  AddToTrailer(&trailer_, checksum, key.size() + value.size());
  last_key_ = key;
  TRY(Put(head));
  TRY(Put(key));
  return Put(value);
}

Status BackupWriter::Add(const BackupIndex& index) {
  uint64_t number = 0;
  for (const BackupTable& table : index.tables) {
    std::string key(1, '\0'), value;
    AppendNumber(&key, __builtin_bswap64(number++));
    for (const uint64_t field : {table.checksum, table.size, table.unverified}) AppendNumber(&value, field);
    TRY(Add(key, value + table.first_key));
  }
  for (const auto& [key, value] : index.recent) {
    TRY(Add(key, value ? '\1' + *value : std::string()));
  }
  return {};
}

Status BackupWriter::Verify() {
  TRY_ASSIGN(auto reader, BackupReader::Open(files_, temporary_, DiskWindow::Source::kDisk));
  const bool is_index = reader->header().table_bytes.has_value();
  if (is_index) {
    TRY(reader->ReadIndex());
  }
  std::string key, value;
  for (bool more = !is_index; more;) {
    TRY_ASSIGN(more, reader->Next(&key, &value));
  }
  if (reader->so_far().digest == trailer_.digest && reader->so_far().records == trailer_.records) return {};
  return Fail(ErrorCode::kCorrupt, temporary_ + " has other records than were written");
}

Status BackupWriter::Finish() {
  TRY(Put(EncodeTrailer(trailer_)));
  TRY(Flush());
  TRY(file_->SyncData());
  TRY(Verify());
  // As link(2) would: a file that has come into the place meanwhile stays.
  TRY_ASSIGN(bool taken, files_.Exists(path_));
  if (taken) return Fail(ErrorCode::kExists, path_ + " was created meanwhile: name another file");
  TRY(files_.Rename(temporary_, path_));
  named_ = true;
  return files_.SyncDirectory(DirectoryOf(path_));
}

// ---- reading ----

Result<BackupHeader> DecodeBackupHeader(std::string_view bytes, const std::string& path) {
  if (bytes.size() < kHeaderBytes)
    return Fail(ErrorCode::kCorrupt, path + " is too short to be a backup of Shoal's metadata");
  if (!bytes.starts_with(kMagic)) return Fail(ErrorCode::kCorrupt, path + " is not a backup of Shoal's metadata");
  auto format = Get<uint32_t>(bytes, 8);
  if (format > kBackupIndexFormat) {
    return Fail(
        ErrorCode::kNotSupported,
        fmt::format("the backup {} has format {}, but this version supports formats up to {}: use a newer version",
                    path, format, kBackupIndexFormat));
  }
  if (Get<uint64_t>(bytes, kHeaderBytes - 8) != Checksum(bytes.substr(0, kHeaderBytes - 8))) {
    return Fail(ErrorCode::kCorrupt,
                "the backup " + path + " is damaged: its header does not match its checksum; use another one");
  }
  BackupHeader header;
  header.incarnation = Get<uint32_t>(bytes, 12);
  header.txn = Get<uint64_t>(bytes, 16);
  header.time_ns = static_cast<int64_t>(Get<uint64_t>(bytes, 24));
  header.cluster_uuid = bytes.substr(32, kUuidBytes);
  header.cluster_uuid.erase(std::min(header.cluster_uuid.find('\0'), header.cluster_uuid.size()));
  header.state_format = Get<uint32_t>(bytes, 72);
  header.newest_file = Get<uint64_t>(bytes, 76);
  header.automatic = Get<uint32_t>(bytes, 84) != 0;
  if (format == kBackupIndexFormat) header.table_bytes = Get<uint64_t>(bytes, 88);
  return header;
}

std::unexpected<Error> BackupReader::Damaged(const std::string& what) const {
  return Fail(ErrorCode::kCorrupt,
              fmt::format("the backup {} is damaged: {} (at byte {}, after {} good records); use another one", path_,
                          what, at_, trailer_.records));
}

Result<std::unique_ptr<BackupReader>> BackupReader::Open(Files& files, const std::string& path,
                                                         DiskWindow::Source source) {
  const std::string name = IsBackupDirectory(files, path) ? path + "/" + kBackupIndex : path;
  std::unique_ptr<BackupReader> reader(new BackupReader(files, name));
  TRY_ASSIGN(std::unique_ptr<DiskFile> file, files.Open(name, Files::Mode::kRead));
  TRY_ASSIGN(reader->size_, file->Size());
  reader->file_ = std::make_unique<DiskWindow>(std::move(file), source);
  TRY(reader->ReadHeader());
  return reader;
}

Result<std::string_view> BackupReader::Peek(size_t bytes) {
  if (size_ - at_ < bytes) return Damaged("it is truncated");
  TRY_ASSIGN(std::string_view read, file_->Read(at_, bytes));
  if (read.size() < bytes) return Damaged("it was truncated while being read");
  return read;
}

Status BackupReader::ReadHeader() {
  TRY_ASSIGN(const std::string_view bytes, Peek(std::min<uint64_t>(size_, kHeaderBytes)));
  TRY_ASSIGN(header_, DecodeBackupHeader(bytes, path_));
  Skip(kHeaderBytes);
  return {};
}

Status BackupReader::CheckTrailer() {
  TRY_ASSIGN(std::string_view bytes, Peek(kTrailerBytes));
  if (bytes.substr(8, 8) != kEndMagic || Get<uint64_t>(bytes, 40) != Checksum(bytes.substr(0, 40))) {
    return Damaged("its trailer does not match its checksum");
  }
  if (Get<uint64_t>(bytes, 16) != trailer_.records || Get<uint64_t>(bytes, 24) != trailer_.bytes ||
      Get<uint64_t>(bytes, 32) != trailer_.digest) {
    return Damaged("the number of records does not match its trailer");
  }
  Skip(kTrailerBytes);
  if (at_ != size_) return Damaged("it has data after its end");
  ended_ = true;
  return {};
}

Result<BackupIndex> BackupReader::ReadIndex() {
  constexpr size_t kTableFields = 24;
  BackupIndex index;
  for (std::string key, value;;) {
    TRY_ASSIGN(const bool more, NextInFile(&key, &value));
    if (!more) return index;
    if (key[0] != '\0') {
      index.recent[key] = value.empty() ? std::nullopt : std::optional(value.substr(1));
      continue;
    }
    if (value.size() < kTableFields) return Damaged("the record of a table is too short");
    index.tables.push_back(
        {Get<uint64_t>(value, 0), Get<uint64_t>(value, 8), Get<uint64_t>(value, 16), value.substr(kTableFields)});
  }
}

Result<bool> BackupReader::Next(std::string* key, std::string* value) {
  if (!header_.table_bytes) return NextInFile(key, value);
  if (!merge_) {
    TRY_ASSIGN(BackupIndex index, ReadIndex());
    merge_.emplace(files_, DirectoryOf(path_), std::move(index));
  }
  const Result<bool> more = merge_->Next(key, value);
  if (!more && more.error().code == ErrorCode::kCorrupt) {
    return Fail(ErrorCode::kCorrupt,
                fmt::format("the backup {} is damaged: {}; use another one", DirectoryOf(path_), more.error().message));
  }
  if (more.value_or(false))
    AddToTrailer(&merged_, RecordChecksum(merged_.records, LengthsOf(*key, *value), *key, *value),
                 key->size() + value->size());
  return more;
}

Result<bool> BackupReader::NextInFile(std::string* key, std::string* value) {
  if (ended_) return false;
  TRY_ASSIGN(std::string_view head, Peek(kRecordHead));
  auto key_size = Get<uint32_t>(head, 0), value_size = Get<uint32_t>(head, 4);
  if (key_size == kTrailerMark) {
    TRY(CheckTrailer());
    return false;
  }
  if (key_size == 0 || key_size > Key::kMax || value_size > kMaxValue) return Damaged("a record has an invalid length");
  TRY_ASSIGN(std::string_view record, Peek(kRecordHead + key_size + value_size));
  std::string_view k = record.substr(kRecordHead, key_size), v = record.substr(kRecordHead + key_size);
  auto checksum = Get<uint64_t>(record, 8);
  if (checksum != RecordChecksum(trailer_.records, record.substr(0, 8), k, v)) {
    return Damaged("a record does not match its checksum");
  }
  if (k <= last_key_) return Damaged("its records are out of order");
  AddToTrailer(&trailer_, checksum, k.size() + v.size());
  last_key_ = *key = k;
  *value = v;
  Skip(record.size());
  return true;
}

}  // namespace shoal::meta

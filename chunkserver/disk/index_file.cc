#include "chunkserver/disk/index_file.h"

#include <algorithm>
#include <cstring>

#include "chunkserver/disk/disk.h"
#include "common/base/checksum.h"
#include "common/base/log.h"
#include "common/base/test_cap.h"

namespace shoal {
namespace {

constexpr std::string_view kIndexMagic = "SHOALIX1";
constexpr size_t kLongestIndex = size_t{1} << 34;  // largest index file that is read, in bytes

// Except at shutdown, a replica file is indexed only once it has been unchanged for this long. By then the kernel has
// normally written its unsynced metadata to the disk.
constexpr Duration kSettledAfter = 60s;
constexpr Duration kSaveSoon = 60s, kSaveAnyway = 1h;
// The index is saved after the long delay (kSaveAnyway) instead of the short one (kSaveSoon) if fewer than one replica
// in this many has changed.
constexpr uint64_t kFewChanges = 64;
constexpr Duration kReadingAtStop = 5s;
const size_t kEntriesPerStep = TestCap<size_t>(512), kHeadersPerStep = TestCap<size_t>(16);

uint64_t IndexChecksum(std::string_view bytes, const std::string& cluster, uint64_t number) {
  return Checksum(bytes.data(), bytes.size(), Checksum(cluster.data(), cluster.size(), number));
}

}  // namespace

IndexFile::Records IndexFile::Read(const std::string& cluster) const {
  const std::string path = disk_.path() + "/" + kIndexName;
  const Result<std::string> bytes = ReadSmallFile(disk_.files(), path, kLongestIndex);
  if (!bytes) {
    if (bytes.error().code != ErrorCode::kNotFound) LogWarning("{} is not used: {}", path, bytes.error().message);
    return {};
  }
  uint64_t checksum = 0;
  const size_t frame = kIndexMagic.size() + sizeof checksum;
  const bool whole = bytes->size() % sizeof(IndexRecord) == frame && bytes->starts_with(kIndexMagic);
  const std::string_view covered(bytes->data(), whole ? bytes->size() - sizeof checksum : 0);
  if (whole) std::memcpy(&checksum, bytes->data() + covered.size(), sizeof checksum);
  if (!whole || checksum != IndexChecksum(covered, cluster, disk_.index_number())) {
    LogWarning("{} is damaged, foreign or outdated: the headers of the replicas are read instead", path);
    return {};
  }
  Records records(bytes->size() / sizeof(IndexRecord));
  std::ranges::copy(covered.substr(kIndexMagic.size()), reinterpret_cast<char*>(records.data()));
  return records;
}

// Ignores the record of a file with regions flagged as being written. Such a file must be opened, either to check it
// for lost writes or to clear the flags.
const IndexRecord* IndexFile::Find(const Records& records, const Name& name, const FileTimes& times) const {
  const auto found = std::ranges::lower_bound(records, name, {}, &IndexRecord::name);
  if (found == records.end() || found->name() != name) return nullptr;
  const bool same = found->modified_ns == times.modified_ns && found->changed_ns == times.changed_ns;
  return same && found->dirty_in_run == 0 ? &*found : nullptr;
}

bool IndexFile::WasChanged(const Name& name) const {
  const Result<FileTimes> times = disk_.files().Times(disk_.ReplicaPath(name.first, name.second));
  return !times || times->changed_ns > opened_ns_;
}

// Returns whether the file has been unchanged long enough to be indexed. That is normally kSettledAfter. At shutdown
// one tick of the file system's clock is enough, which is taken as 2 s if its timestamps are whole seconds.
bool IndexFile::IsSettled(const FileTimes& times) const {
  const Duration tick = times.changed_ns % 1'000'000'000 == 0 ? Duration(2s) : Duration(20ms);
  const std::chrono::nanoseconds age(WallClock() - times.changed_ns);
  return times.changed_ns != 0 && age > (stop_by_ ? tick : kSettledAfter);
}

std::optional<FileTimes> IndexFile::SettledTimes(const Name& name) const {
  if (disk_.packs().Has(name)) return std::nullopt;
  const Result<FileTimes> times = disk_.files().Times(disk_.ReplicaPath(name.first, name.second));
  return times && IsSettled(*times) ? std::optional(*times) : std::nullopt;
}

// Returns no record for a file that is or may be damaged, so that the next startup reads its header and reports it.
std::optional<IndexRecord> IndexFile::RecordOf(const FileTimes& times, ReplicaFile& file) const {
  const Result<uint64_t> bytes = file.file().AllocatedBytes();
  if (!bytes || file.in_doubt() || file.header_damaged() || file.has_lost()) return std::nullopt;
  const ReplicaHeader& header = file.header();
  return IndexRecord{.chunk = header.chunk,
                     .instance = header.instance,
                     .modified_ns = times.modified_ns,
                     .changed_ns = times.changed_ns,
                     .dirty_in_run = file.dirty_regions().any() ? disk_.run().server : 0,
                     .bytes = *bytes,
                     .version = header.version,
                     .sequence = file.sequence(),
                     .part = header.part};
}

void IndexFile::Learn(const FileTimes& times, ReplicaFile& file) {
  const std::optional<IndexRecord> record = RecordOf(times, file);
  const MutexLock lock(mutex_);
  if (record) learnt_.push_back(*record);
}

bool IndexFile::BeginIfDue() {
  const uint64_t changes = changes_;
  const Duration wait = changes * kFewChanges >= disk_.replicas() ? kSaveSoon : kSaveAnyway;
  const MutexLock lock(mutex_);
  const bool due = changes > 0 && (!learnt_.empty() || std::chrono::steady_clock::now() - saved_at_ >= wait);
  return due && !std::exchange(saving_, true);
}

// Adds the replica's record, if it can have one, to the save in progress. Returns true if that needed a file open.
bool IndexFile::Examine(const IndexEntry& entry, const std::string& cluster) {
  if (entry.in_pack() || entry.bad || !entry.version) return false;
  const std::string path = disk_.ReplicaPath(entry.chunk, entry.instance);
  const Result<FileTimes> times = disk_.files().Times(path);
  if (!times || times->changed_ns == 0) return false;
  const IndexRecord* known = Find(pass_->learnt, entry.name(), *times);
  if (!known) known = Find(pass_->stored, entry.name(), *times);
  // Matching file times can be misleading, so reuse the record only if it also agrees with the entry in memory.
  if (known && known->version == entry.version && (entry.unverified || known->sequence == entry.sequence)) {
    pass_->saved.push_back(*known);
    return false;
  }
  if (!IsSettled(*times) || (stop_by_ && std::chrono::steady_clock::now() > *stop_by_)) {
    Changed();
    return false;
  }
  auto opened = disk_.files().Open(path, Files::Mode::kRead);
  if (!opened) return true;
  const auto file = ReplicaFile::Load(std::move(*opened), entry.chunk, entry.instance, cluster, disk_.run());
  const std::optional<IndexRecord> record = file ? RecordOf(*times, **file) : std::nullopt;
  if (record && record->version == entry.version) pass_->saved.push_back(*record);
  return true;
}

bool IndexFile::Step(const std::string& cluster) {
  if (!pass_) {
    changes_ = 0;
    pass_.emplace(Pass{Read(cluster), {}, {}, ReplicaIndex::Cursor(disk_.index())});
    MutexLock lock(mutex_);
    pass_->learnt.swap(learnt_);
    lock.Unlock();
    std::ranges::sort(pass_->learnt, {}, &IndexRecord::name);
  }
  ReplicaIndex::Cursor& cursor = pass_->cursor;
  for (size_t seen = 0, read = 0; cursor.entry() && !disk_.failed(); cursor.Next(), ++seen) {
    if (seen == kEntriesPerStep || read == kHeadersPerStep) return true;
    read += Examine(*cursor.entry(), cluster);
  }
  if (!disk_.failed() && pass_->saved != pass_->stored) Write(pass_->saved, cluster);
  pass_.reset();
  const MutexLock lock(mutex_);
  saving_ = false;
  saved_at_ = std::chrono::steady_clock::now();
  return false;
}

void IndexFile::SaveAtStop(const std::string& cluster) {
  stop_by_ = std::chrono::steady_clock::now() + kReadingAtStop;
  // Finish any save in progress, then save again, because that one skipped recently changed files.
  while (pass_ && Step(cluster)) continue;
  while (Step(cluster)) continue;
}

void IndexFile::Write(const Records& records, const std::string& cluster) {
  std::string bytes(kIndexMagic);
  bytes.append(reinterpret_cast<const char*>(records.data()), records.size() * sizeof(IndexRecord));
  const uint64_t checksum = IndexChecksum(bytes, cluster, disk_.index_number());
  bytes.append(reinterpret_cast<const char*>(&checksum), sizeof checksum);
  Status written = disk_.CheckSpace(bytes.size(), UseReserve::kHalf);
  if (written) written = ReplaceFile(disk_.files(), disk_.path(), kIndexName, bytes);
  if (written) return;
  (void)disk_.files().Unlink(disk_.path() + "/" + kIndexName + ".new");
  LogInfo("the index could not be saved, so the next start reads more headers: {}", written.error().message);
}

}  // namespace shoal

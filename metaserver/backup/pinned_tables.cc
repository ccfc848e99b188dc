#include "metaserver/backup/pinned_tables.h"

#include <fmt/format.h>

#include <charconv>
#include <ranges>
#include <set>

#include "metaserver/db/database.h"
#include "metaserver/db/log_reader.h"
#include "metaserver/db/manifest.h"

namespace shoal::meta {
namespace {

// Parses a LevelDB write batch (see its db/write_batch.cc) into `index->recent`. The batch must begin at `*sequence`,
// unless that is 0; `*sequence` is advanced past it. Returns false if the batch is malformed or out of sequence.
bool AddRecentBatch(std::string_view batch, uint64_t* sequence, BackupIndex* index) {
  constexpr size_t kBatchHead = 12;
  if (batch.size() < kBatchHead) return false;
  const uint64_t first = uint64_t{Fixed32(&batch[4])} << 32 | Fixed32(&batch[0]);
  if (*sequence != 0 && first != *sequence) return false;
  *sequence = first + Fixed32(&batch[8]);
  for (batch.remove_prefix(kBatchHead); !batch.empty();) {
    const bool put = batch.front() != 0;
    batch.remove_prefix(1);
    std::string_view key, value;
    if (!TakeBytes(&batch, &key) || (put && !TakeBytes(&batch, &value))) return false;
    index->recent[std::string(key)] = put ? std::optional<std::string>(value) : std::nullopt;
  }
  return true;
}

// Reads LevelDB's logs from number `first_log` on into `index->recent`. LevelDB may still be appending to the last log.
// That is safe, since any prefix of the log is a past state of the database.
Status ReadRecent(Files& files, const std::string& db, uint64_t first_log, BackupIndex* index) {
  TRY_ASSIGN(const std::vector<std::string> names, files.List(db));
  std::set<uint64_t> logs{first_log};
  for (const std::string& name : names) {
    uint64_t number = 0;
    const auto [end, bad] = std::from_chars(name.data(), name.data() + name.size(), number);
    if (bad == std::errc() && std::string_view(end) == ".log" && number > first_log) logs.insert(number);
  }
  uint64_t sequence = 0;
  for (const uint64_t number : logs) {
    const std::string path = fmt::format("{}/{:06}.log", db, number);
    TRY_ASSIGN(const std::string bytes, ReadSmallFile(files, path, SIZE_MAX));
    LogReader reader(bytes);
    bool good = true;
    for (std::string_view batch; good && reader.NextRaw(&batch);) good = AddRecentBatch(batch, &sequence, index);
    if (!good || reader.damaged()) return Fail(ErrorCode::kCorrupt, path + " is damaged, or lacks changes");
  }
  return {};
}

}  // namespace

Status CheckAllBlocks(Files& files, const std::string& path) {
  TRY_ASSIGN(const auto table, TableReader::Open(files, path));
  for (const TableReader::Block& block : table->blocks()) {
    TRY(table->Check(block));
  }
  return {};
}

PinnedTables::~PinnedTables() { database_.log()->KeepFiles(this, std::set<std::string>()); }

void PinnedTables::Release(size_t table) { database_.log()->ReleaseFile(this, names_[table]); }

std::string PinnedTables::PathOf(size_t table) const { return database_.log()->dir() + "/" + names_[table]; }

Status PinnedTables::Pin() {
  LogTracker& log = *database_.log();
  newest_file_ = NewestFile(files_, log.dir());
  log.KeepFiles(this, std::nullopt);
  TRY_ASSIGN(const std::string path, CurrentManifest(files_, log.dir()));
  TRY_ASSIGN(const Manifest manifest, ReadManifest(files_, path));
  if (manifest.damaged_at) return Fail(ErrorCode::kCorrupt, path + " is damaged");
  TRY(ReadRecent(files_, log.dir(), manifest.first_log, &index_));
  // List the newest tables first, so that they are copied and released first: LevelDB will want to delete them soonest.
  for (const auto& [number, keys] : manifest.tables | std::views::reverse) {
    names_.push_back(fmt::format("{:06}.ldb", number));
    index_.tables.push_back({.size = manifest.sizes.at(number), .first_key = keys.first});
  }
  log.KeepFiles(this, std::set(names_.begin(), names_.end()));
  return {};
}

std::vector<size_t> PinnedTables::Recognize(Checksums* known) {
  const Checksums before = std::exchange(*known, {});
  std::vector<size_t> others;
  for (size_t table = 0; table < names_.size(); ++table) {
    const auto found = before.find(PathOf(table));
    if (found == before.end()) others.push_back(table);
    else index_.tables[table].checksum = (*known)[found->first] = found->second;
  }
  return others;
}

Status PinnedTables::Identify(size_t table, Checksums* known) {
  const Result<uint64_t> read =
      ChecksumOfTable(files_, PathOf(table), index_.tables[table].size, DiskWindow::Source::kFile);
  if (!read) return OfDatabase(read.error());
  index_.tables[table].checksum = (*known)[PathOf(table)] = *read;
  return {};
}

Status PinnedTables::CheckBlocks(size_t table) {
  const Status good = CheckAllBlocks(files_, PathOf(table));
  return good ? good : OfDatabase(good.error());
}

std::unexpected<Error> PinnedTables::OfDatabase(const Error& error) {
  if (IsDamage(error)) database_.damage().Note(error.message);
  return Fail(error);
}

// The header is built from a few records whose keys contain no number and sort first. So only the start of the database
// is read.
Result<BackupHeader> PinnedTables::Header(int64_t time_ns, const std::string& copies) const {
  BackupIndex front{.tables = index_.tables};
  for (const auto& record : index_.recent) {
    if (record.first.size() > Key::kHead) break;
    front.recent.insert(record);
  }
  for (size_t table = 0; copies.empty() && table < names_.size(); ++table) front.tables[table].file = names_[table];
  TableMerge merge(files_, copies.empty() ? database_.log()->dir() : copies, std::move(front));
  std::map<std::string, std::string> head;
  for (std::string key, value; key.size() <= Key::kHead; head[key] = value) {
    TRY_ASSIGN(const bool more, merge.Next(&key, &value));
    if (!more) break;
  }
  TRY_ASSIGN(BackupHeader header,
             HeaderOf({[&head](const Key& key) { return head[std::string(key.view())]; }, time_ns}));
  header.newest_file = MetadataFormat::IsAlone(header.state_format) ? newest_file_ : 0;
  header.automatic = true;
  header.table_bytes = 0;
  for (const BackupTable& table : index_.tables) *header.table_bytes += table.size;
  return header;
}

}  // namespace shoal::meta

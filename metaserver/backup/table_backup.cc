#include "metaserver/backup/table_backup.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <ranges>
#include <set>

#include "common/base/log.h"
#include "metaserver/db/database.h"
#include "metaserver/db/log_reader.h"
#include "metaserver/db/manifest.h"

namespace shoal::meta {
namespace {

// A write batch of LevelDB (its db/write_batch.cc). `sequence`: that with which it must begin; 0: any.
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

// The last log may be being written: any beginning of it is a state that the database has had.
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

Status CheckAllBlocks(Files& files, const std::string& path) {
  TRY_ASSIGN(const auto table, TableReader::Open(files, path));
  for (const TableReader::Block& block : table->blocks()) {
    TRY(table->Check(block));
  }
  return {};
}

}  // namespace

// One backup.
class TableBackups::Writer {
 public:
  Writer(TableBackups& owner, const Job& job)
      : owner_(owner),
        files_(owner.files_),
        log_(*owner.database_.log()),
        job_(job),
        dir_(PartialDirectory(job.path)) {}
  ~Writer() {
    log_.KeepFiles(std::set<std::string>());
    (void)RemoveTree(files_, dir_);
  }

  Result<Made> Run() {
    TRY_ASSIGN(const bool there, files_.Exists(job_.path));
    if (there) return Fail(ErrorCode::kExists, job_.path + " already exists");
    TRY(files_.CreateDirectory(dir_));
    const uint64_t newest_file = NewestFile(files_, log_.dir());
    TRY(FixState());
    job_.fixed();
    TRY(Identify());
    FindShared();
    for (size_t i = 0; i < sources_.size(); ++i) {
      TRY(Take(sources_[i], index_.tables[i]));
      log_.ReleaseFile(sources_[i]);
      TRY(job_.rest());
    }
    TRY(WriteIndex(newest_file));
    TRY(files_.Rename(dir_, job_.path));
    TRY(files_.SyncDirectory(job_.path.substr(0, job_.path.rfind('/'))));
    return made_;
  }

 private:
  std::string SourcePath(const std::string& name) const { return log_.dir() + "/" + name; }

  Status FixState() {
    log_.KeepFiles(std::nullopt);
    TRY_ASSIGN(const std::string path, CurrentManifest(files_, log_.dir()));
    TRY_ASSIGN(const Manifest manifest, ReadManifest(files_, path));
    if (manifest.damaged_at) return Fail(ErrorCode::kCorrupt, path + " is damaged");
    TRY(ReadRecent(files_, log_.dir(), manifest.first_log, &index_));
    // The newest first: LevelDB will want to delete those soonest.
    for (const auto& [number, keys] : manifest.tables | std::views::reverse) {
      sources_.push_back(fmt::format("{:06}.ldb", number));
      index_.tables.push_back({.size = manifest.sizes.at(number), .first_key = keys.first});
    }
    log_.KeepFiles(std::set(sources_.begin(), sources_.end()));
    return {};
  }

  Status Identify() {
    std::map<std::string, uint64_t> checksums;
    for (size_t i = 0; i < sources_.size(); ++i) {
      auto known = owner_.checksums_.find(sources_[i]);
      if (known == owner_.checksums_.end()) {
        const std::string path = SourcePath(sources_[i]);
        const Result<uint64_t> read = ChecksumOfTable(files_, path, index_.tables[i].size, DiskWindow::Source::kFile);
        if (!read) return OfDatabase(read.error());
        known = owner_.checksums_.emplace(sources_[i], *read).first;
        TRY(job_.rest());
      }
      checksums[sources_[i]] = index_.tables[i].checksum = known->second;
    }
    owner_.checksums_ = std::move(checksums);
    return {};
  }

  std::unexpected<Error> OfDatabase(const Error& error) {
    if (IsDamage(error)) owner_.database_.damage().Note(error.message);
    return Fail(error);
  }

  void FindShared() {
    if (job_.earlier.empty() || !job_.earlier.back().header.table_bytes) return;
    const auto reader = BackupReader::Open(files_, job_.earlier.back().path);
    const Result<BackupIndex> before = reader ? (*reader)->ReadIndex() : Fail(reader.error());
    if (!before) return LogWarning("all tables are copied anew, as {}", before.error().message);
    std::map<std::string, uint64_t> unverified;
    for (const BackupTable& table : before->tables) unverified[table.Name()] = table.unverified + 1;
    std::vector<BackupTable*> shared;
    for (BackupTable& table : index_.tables) {
      const auto found = unverified.find(table.Name());
      if (found == unverified.end()) continue;
      table.unverified = found->second;
      shared_.insert(table.Name());
      shared.push_back(&table);
    }
    std::ranges::stable_sort(shared, std::greater(), &BackupTable::unverified);
    for (size_t i = 0; i < shared.size(); ++i) {
      if (i * kVerifyWithin < shared.size() || shared[i]->unverified >= kVerifyWithin) shared[i]->unverified = 0;
    }
  }

  Status Take(const std::string& source, BackupTable& table) {
    if (!shared_.contains(table.Name())) return Copy(source, table);
    const std::string& before = job_.earlier.back().path;
    const Status good = Verify(before, table);
    if (!good && !IsDamage(good.error())) return good;
    if (!good) {
      LogWarning("a table that earlier backups share is damaged, and is copied anew: {}", good.error().message);
      ++made_.damaged;
      TRY(Copy(source, table));
      MendEarlier(table);
      return {};
    }
    const Status linked = files_.Link(before + "/" + table.Name(), dir_ + "/" + table.Name());
    made_.shared += linked.has_value();
    if (linked) return {};
    if (!std::exchange(warned_, true))
      LogWarning("backups take their full size and time without hard links: {}", linked.error().message);
    return Copy(source, table);
  }

  // If it is not due, only that it is there in full.
  Status Verify(const std::string& dir, const BackupTable& table) {
    if (table.unverified != 0) {
      const auto file = files_.Open(dir + "/" + table.Name(), Files::Mode::kRead);
      if (file && (*file)->Size().value_or(0) == table.size) return {};
    }
    ++made_.verified;
    return VerifyTable(files_, dir, table);
  }

  Status Copy(const std::string& source, BackupTable& table) {
    const std::string from = SourcePath(source);
    if (const Status good = CheckAllBlocks(files_, from); !good) return OfDatabase(good.error());
    TRY_ASSIGN(const auto copy, files_.Open(dir_ + "/" + table.Name(), Files::Mode::kCreate));
    TRY_ASSIGN(const uint64_t read, ChecksumOfTable(files_, from, table.size, DiskWindow::Source::kFile, copy.get()));
    if (read != table.checksum) {
      owner_.checksums_.erase(source);
      return Fail(ErrorCode::kCorrupt, from + " has changed");
    }
    TRY(copy->SyncData());
    table.unverified = 0;
    ++made_.copied;
    TRY(VerifyTable(files_, dir_, table));
    return CheckAllBlocks(files_, dir_ + "/" + table.Name());
  }

  // As far as that goes: the new backup does not depend on it.
  void MendEarlier(const BackupTable& table) {
    const std::string good = dir_ + "/" + table.Name();
    for (const FoundBackup& earlier : job_.earlier) {
      const std::string path = earlier.path + "/" + table.Name(), next = path + ".new";
      if (&earlier != &job_.earlier.back() && !files_.Exists(path).value_or(false)) continue;
      (void)files_.Unlink(next);
      Status mended = files_.Link(good, next);
      if (mended) mended = files_.Rename(next, path);
      if (mended) mended = files_.SyncDirectory(earlier.path);
      if (!mended) LogWarning("{} could not be replaced: {}", path, mended.error().message);
    }
  }

  Result<BackupHeader> ReadHead() {
    TableMerge merge(files_, dir_, index_);
    std::map<std::string, std::string> head;  // the records with no number in their keys come first
    for (std::string key, value; key.size() <= Key::kHead; head[key] = value) {
      TRY_ASSIGN(const bool more, merge.Next(&key, &value));
      if (!more) break;
    }
    return HeaderOf({[&head](const Key& key) { return head[std::string(key.view())]; }, job_.time_ns});
  }

  // It syncs the directory, too.
  Status WriteIndex(uint64_t newest_file) {
    TRY_ASSIGN(made_.header, ReadHead());
    made_.header.newest_file = MetadataFormat::IsAlone(made_.header.state_format) ? newest_file : 0;
    made_.header.automatic = true;
    made_.header.table_bytes = 0;
    for (const BackupTable& table : index_.tables) *made_.header.table_bytes += table.size;
    TRY_ASSIGN(const auto writer, BackupWriter::Create(files_, dir_ + "/" + kBackupIndex));
    TRY(writer->Begin(made_.header));
    TRY(writer->Add(index_));
    return writer->Finish();
  }

  TableBackups& owner_;
  Files& files_;
  LogTracker& log_;
  const Job& job_;
  const std::string dir_;
  BackupIndex index_;
  std::vector<std::string> sources_;  // of its tables: their names in the database
  std::set<std::string> shared_;      // their names in the newest backup
  bool warned_ = false;
  Made made_;
};

Result<TableBackups::Made> TableBackups::Write(const Job& job) { return Writer(*this, job).Run(); }

}  // namespace shoal::meta

#include "metaserver/backup/table_backup.h"

#include <algorithm>
#include <set>

#include "common/base/log.h"

namespace shoal::meta {

// Writes one backup.
class TableBackups::Writer {
 public:
  Writer(TableBackups& owner, const Job& job)
      : owner_(owner),
        files_(owner.files_),
        pinned_(files_, owner.database_),
        job_(job),
        dir_(PartialDirectory(job.path)) {}
  ~Writer() { (void)RemoveTree(files_, dir_); }

  Result<Made> Run() {
    TRY_ASSIGN(const bool there, files_.Exists(job_.path));
    if (there) return Fail(ErrorCode::kExists, job_.path + " already exists");
    TRY(files_.CreateDirectory(dir_));
    TRY(pinned_.Pin());
    job_.fixed();
    for (const size_t table : pinned_.Recognize(&owner_.checksums_)) {
      TRY(pinned_.Identify(table, &owner_.checksums_));
      TRY(job_.rest());
    }
    FindShared();
    for (size_t i = 0; i < index_.tables.size(); ++i) {
      TRY(Take(i, index_.tables[i]));
      pinned_.Release(i);
      TRY(job_.rest());
    }
    TRY(WriteIndex());
    TRY(files_.Rename(dir_, job_.path));
    TRY(files_.SyncDirectory(job_.path.substr(0, job_.path.rfind('/'))));
    return made_;
  }

 private:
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

  Status Take(size_t source, BackupTable& table) {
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

  // Verifies the checksum of `table` in `dir` if it is due (`unverified` is 0). Otherwise a file of the right size is
  // accepted without being read.
  Status Verify(const std::string& dir, const BackupTable& table) {
    if (table.unverified != 0) {
      const auto file = files_.Open(dir + "/" + table.Name(), Files::Mode::kRead);
      if (file && (*file)->Size().value_or(0) == table.size) return {};
    }
    ++made_.verified;
    return VerifyTable(files_, dir, table);
  }

  Status Copy(size_t source, BackupTable& table) {
    const std::string from = pinned_.PathOf(source);
    TRY(pinned_.CheckBlocks(source));
    TRY_ASSIGN(const auto copy, files_.Open(dir_ + "/" + table.Name(), Files::Mode::kCreate));
    TRY_ASSIGN(const uint64_t read, ChecksumOfTable(files_, from, table.size, DiskWindow::Source::kFile, copy.get()));
    if (read != table.checksum) {
      owner_.checksums_.erase(from);
      return Fail(ErrorCode::kCorrupt, from + " has changed");
    }
    TRY(copy->SyncData());
    table.unverified = 0;
    ++made_.copied;
    TRY(VerifyTable(files_, dir_, table));
    return CheckAllBlocks(files_, dir_ + "/" + table.Name());
  }

  // Replaces the damaged table in the earlier backups with a link to the new copy. Failures are only logged, since the
  // new backup does not depend on this.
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

  // Writes the backup's index file, and syncs it and the directory.
  Status WriteIndex() {
    TRY_ASSIGN(made_.header, pinned_.Header(job_.time_ns, dir_));
    TRY_ASSIGN(const auto writer, BackupWriter::Create(files_, dir_ + "/" + kBackupIndex));
    TRY(writer->Begin(made_.header));
    TRY(writer->Add(index_));
    return writer->Finish();
  }

  TableBackups& owner_;
  Files& files_;
  PinnedTables pinned_;
  const Job& job_;
  const std::string dir_;
  BackupIndex& index_ = pinned_.index();
  std::set<std::string> shared_;  // the names of the tables that the previous backup also has
  bool warned_ = false;
  Made made_;
};

Result<TableBackups::Made> TableBackups::Write(const Job& job) { return Writer(*this, job).Run(); }

}  // namespace shoal::meta

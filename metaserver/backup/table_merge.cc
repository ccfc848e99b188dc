#include "metaserver/backup/table_merge.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/cluster/backup_files.h"

namespace shoal::meta {

std::string BackupTable::Name() const { return BackupFileName(checksum, size); }

Result<uint64_t> ChecksumOfTable(Files& files, const std::string& path, uint64_t size, DiskWindow::Source source,
                                 DiskFile* copy) {
  TRY_ASSIGN(std::unique_ptr<DiskFile> file, files.Open(path, Files::Mode::kRead));
  DiskWindow window(std::move(file), source);
  uint64_t checksum = 0, at = 0;
  for (bool more = true; more;) {
    TRY_ASSIGN(const std::string_view piece, window.Read(at, kBackupChecksumPiece));
    if (piece.empty()) break;
    if (copy) {
      TRY(copy->Write(at, {reinterpret_cast<const uint8_t*>(piece.data()), piece.size()}));
    }
    checksum = BackupChecksum(piece, checksum);
    at += piece.size();
    more = piece.size() == kBackupChecksumPiece;
  }
  if (at != size) return Fail(ErrorCode::kCorrupt, fmt::format("{} has {} bytes instead of {}", path, at, size));
  return checksum;
}

Status VerifyTable(Files& files, const std::string& dir, const BackupTable& table) {
  const std::string path = table.PathIn(dir);
  const Result<uint64_t> checksum = ChecksumOfTable(files, path, table.size, DiskWindow::Source::kDisk);
  if (!checksum && checksum.error().code == ErrorCode::kNotFound)
    return Fail(ErrorCode::kCorrupt, path + " is missing");
  if (!checksum) return Fail(checksum.error());
  if (*checksum != table.checksum) return Fail(ErrorCode::kCorrupt, path + " does not match its checksum");
  return {};
}

TableMerge::TableMerge(Files& files, std::string dir, BackupIndex index)
    : files_(files), dir_(std::move(dir)), closed_(std::move(index.tables)) {
  std::ranges::sort(closed_, std::greater(), &BackupTable::first_key);
  Run& recent = runs_.emplace_back();
  for (auto& [key, value] : index.recent) recent.entries.push_back({key, UINT64_MAX, std::move(value)});
}

// Reads the next block of each open table that has used up its entries, and removes exhausted sources from `runs_`.
// Afterwards front() is valid for every element of `runs_`.
Status TableMerge::Refill() {
  for (Run& run : runs_) {
    while (run.at == run.entries.size() && run.table && run.next_block < run.table->blocks().size()) {
      TRY_ASSIGN(run.entries, run.table->Read(run.table->blocks()[run.next_block]));
      ++run.next_block;
      run.at = 0;
    }
  }
  std::erase_if(runs_, [](const Run& run) { return run.at == run.entries.size(); });
  return {};
}

TableMerge::Run* TableMerge::First() {
  Run* first = nullptr;
  for (Run& run : runs_) {
    const int order = first ? run.front().key.compare(first->front().key) : -1;
    if (order < 0 || (order == 0 && run.front().sequence > first->front().sequence)) first = &run;
  }
  return first;
}

Status TableMerge::OpenDue() {
  TRY(Refill());
  while (!closed_.empty() && (runs_.empty() || closed_.back().first_key <= First()->front().key)) {
    TRY(VerifyTable(files_, dir_, closed_.back()));
    TRY_ASSIGN(auto table, TableReader::Open(files_, closed_.back().PathIn(dir_)));
    runs_.emplace_back().table = std::move(table);
    closed_.pop_back();
    TRY(Refill());
  }
  return {};
}

Result<bool> TableMerge::Next(std::string* key, std::string* value) {
  while (true) {
    TRY(OpenDue());
    Run* const run = First();
    if (!run) return false;
    TableReader::Entry& entry = run->entries[run->at++];
    if (entry.key == last_key_) continue;  // skip older versions of the key just handled
    if (entry.key < last_key_) return Fail(ErrorCode::kCorrupt, "the records in " + dir_ + " are out of order");
    last_key_ = entry.key;
    if (!entry.value) continue;
    *key = std::move(entry.key);
    *value = std::move(*entry.value);
    return true;
  }
}

}  // namespace shoal::meta

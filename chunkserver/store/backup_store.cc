#include "chunkserver/store/backup_store.h"

#include <algorithm>
#include <map>
#include <set>

#include "common/base/fault_point.h"
#include "common/base/log.h"
#include "common/cluster/backup_files.h"

namespace shoal {
namespace {

constexpr uint64_t kScrubbedAtOffer = 32 << 20;  // bytes of the stored backup to verify each time a backup is offered

std::string BackupsOn(const Disk& disk) { return disk.path() + "/" + kBackupsFolder; }
std::string BackupOn(const Disk& disk, uint32_t incarnation) {
  return fmt::format("{}/{}", BackupsOn(disk), incarnation);
}
std::string IncomingOn(const Disk& disk) { return BackupsOn(disk) + "/incoming"; }
std::string FileNameOf(const pb::BackupFile& file) { return BackupFileName(file.checksum(), file.size()); }
std::string PathIn(const std::string& folder, const pb::BackupFile& file) { return folder + "/" + FileNameOf(file); }
std::string IndexIn(const std::string& folder) { return folder + "/" + kBackupIndex; }

Result<std::string> ReadRange(Files& files, const std::string& path, uint64_t offset, size_t size) {
  TRY_ASSIGN(const auto file, files.Open(path, Files::Mode::kRead));
  std::string bytes(size, '\0');
  TRY_ASSIGN(const size_t got, file->Read(offset, {reinterpret_cast<uint8_t*>(bytes.data()), size}));
  bytes.resize(got);
  return bytes;
}

bool HasSizeOf(Files& files, const std::string& path, const pb::BackupFile& wanted) {
  const auto file = files.Open(path, Files::Mode::kRead);
  return file && (*file)->Size() == wanted.size();
}

// Returns whether the file has the size and checksum of `wanted`. Reads past the page cache if it can.
bool HasBytesOf(Files& files, const std::string& path, const pb::BackupFile& wanted) {
  const auto file = files.Open(path, Files::Mode::kRead);
  if (!file || (*file)->Size() != wanted.size()) return false;
  std::vector<uint8_t> piece(std::min<uint64_t>(kBackupChecksumPiece, (wanted.size() / kBlockSize + 1) * kBlockSize));
  uint64_t checksum = 0;
  for (uint64_t at = 0; at < wanted.size(); at += piece.size()) {
    Result<size_t> got = (*file)->ReadDisk(at, piece);
    if (!got && got.error().code == ErrorCode::kOverloaded) got = (*file)->Read(at, piece);
    if (!got) return false;
    checksum = BackupChecksum({reinterpret_cast<const char*>(piece.data()), *got}, checksum);
  }
  return checksum == wanted.checksum();
}

Status DeleteUnoffered(Files& files, const std::string& folder, const pb::OfferBackupRequest& offer) {
  std::set<std::string> offered{kBackupIndex, FileNameOf(offer.index())};
  for (const pb::BackupFile& table : offer.tables()) offered.insert(FileNameOf(table));
  TRY_ASSIGN(const std::vector<std::string> names, files.List(folder));
  for (const std::string& name : names) {
    if (offered.contains(name)) continue;
    TRY(RemoveTree(files, fmt::format("{}/{}", folder, name)));
  }
  return {};
}

// Moves the received files into the backup's folder, the index last. After a power cut at any point, either the old
// backup or the new one is complete.
Status InstallBackup(Disk& disk, const pb::OfferBackupRequest& offer) {
  Files& files = disk.files();
  const std::string folder = BackupOn(disk, offer.incarnation()), incoming = IncomingOn(disk);
  const auto move = [&](const pb::BackupFile& file, const std::string& to) -> Status {
    TRY_ASSIGN(const bool is_new, files.Exists(PathIn(incoming, file)));
    return is_new ? files.Rename(PathIn(incoming, file), to) : Status();
  };
  for (const pb::BackupFile& table : offer.tables()) {
    TRY(move(table, PathIn(folder, table)));
  }
  TRY(files.SyncDirectory(folder));
  FAULT_POINT("backup:tables-moved");
  TRY(move(offer.index(), IndexIn(folder)));
  TRY(files.SyncDirectory(folder));
  return DeleteUnoffered(files, folder, offer);
}

}  // namespace

// Returns the usable disks, best first. A disk that already has this incarnation's backup is preferred, since it needs
// only the new files.
std::vector<Disk*> BackupStore::DisksFor(uint32_t incarnation) const {
  std::multimap<std::pair<bool, uint64_t>, Disk*, std::greater<>> ranked;
  for (const auto& disk : disks_) {
    if (disk->failed() || disk->draining() || disk->WasSwapped()) continue;
    const bool has = disk->files().Exists(BackupOn(*disk, incarnation)).value_or(false);
    ranked.emplace(std::pair(has, disk.get() == receiving_ ? UINT64_MAX : disk->Available()), disk.get());
  }
  std::vector<Disk*> disks;
  disks.reserve(ranked.size());
  for (const auto& [rank, disk] : ranked) disks.push_back(disk);
  return disks;
}

Result<pb::OfferBackupResponse> BackupStore::Offer(const pb::OfferBackupRequest& offer) {
  const std::vector<Disk*> disks = DisksFor(offer.incarnation());
  receiving_ = nullptr;
  partial_.reset();
  Result<pb::OfferBackupResponse> answer =
      Fail(ErrorCode::kIo, "its data directories have failed, or are being drained");
  for (Disk* disk : disks) {
    answer = OfferTo(*disk, offer);
    if (answer) break;
    (void)RemoveTree(disk->files(), IncomingOn(*disk));
  }
  return answer;
}

Result<pb::OfferBackupResponse> BackupStore::OfferTo(Disk& disk, const pb::OfferBackupRequest& offer) {
  Files& files = disk.files();
  const std::string folder = BackupOn(disk, offer.incarnation()), incoming = IncomingOn(disk);
  TRY(MakeDirectories(files, folder));
  TRY(MakeDirectories(files, incoming));
  TRY(DeleteUnoffered(files, incoming, offer));
  ScrubSome(disk, offer);
  pb::OfferBackupResponse answer;
  uint64_t bytes = 0;
  const auto need = [&](const pb::BackupFile& file) {
    if (HasSizeOf(files, PathIn(incoming, file), file)) return;
    *answer.add_missing() = file;
    bytes += file.size();
  };
  for (const pb::BackupFile& table : offer.tables()) {
    if (damaged_.contains(FileNameOf(table)) || !HasSizeOf(files, PathIn(folder, table), table)) need(table);
  }
  if (!HasBytesOf(files, IndexIn(folder), offer.index())) need(offer.index());
  if (!answer.missing().empty()) {
    TRY(disk.CheckSpace(bytes, UseReserve::kHalf));
    receiving_ = &disk;
    return answer;
  }
  TRY(InstallBackup(disk, offer));
  damaged_.clear();
  if (const Status dropped = DropExceptOn(&disk, offer.incarnation()); !dropped)
    LogWarning("an old backup of the metadata could not be deleted: {}", dropped.error().message);
  return answer;
}

// Verifies about kScrubbedAtOffer bytes of the stored tables, continuing in name order after the previous call.
void BackupStore::ScrubSome(Disk& disk, const pb::OfferBackupRequest& offer) {
  std::map<std::pair<bool, std::string>, const pb::BackupFile*> due;
  for (const pb::BackupFile& table : offer.tables()) due[{FileNameOf(table) <= scrubbed_, FileNameOf(table)}] = &table;
  uint64_t bytes = 0;
  for (const auto& [rank, table] : due) {
    if (bytes >= kScrubbedAtOffer) break;
    const std::string path = PathIn(BackupOn(disk, offer.incarnation()), *table);
    if (!HasSizeOf(disk.files(), path, *table)) continue;
    scrubbed_ = rank.second;
    bytes += table->size();
    if (!HasBytesOf(disk.files(), path, *table) && damaged_.insert(scrubbed_).second)
      LogWarning("{} is damaged or unreadable, and is asked for again", path);
  }
}

Result<pb::WriteBackupResponse> BackupStore::Write(const pb::WriteBackupRequest& piece) {
  if (!receiving_ || (piece.offset() != 0 && (!partial_ || partial_->Size() != piece.offset())))
    return Fail(ErrorCode::kStale, "this piece of a backup is not expected: offer the backup again");
  Files& files = receiving_->files();
  const std::string incoming = IncomingOn(*receiving_), path = incoming + "/partial";
  if (piece.offset() == 0) {
    TRY(RemoveTree(files, path));
    TRY_ASSIGN(partial_, files.Open(path, Files::Mode::kCreate));
  }
  TRY(partial_->Write(piece.offset(), {reinterpret_cast<const uint8_t*>(piece.data().data()), piece.data().size()}));
  if (piece.offset() + piece.data().size() < piece.file().size()) return {};
  TRY(std::exchange(partial_, nullptr)->SyncData());
  if (!HasBytesOf(files, path, piece.file())) return Fail(ErrorCode::kCorrupt, path + " does not match its checksum");
  TRY(files.Rename(path, PathIn(incoming, piece.file())));
  return {};
}

// Deletes the incarnation's backup from all usable disks except `kept`. Deletes the index first, so that a partly
// deleted backup is not taken for a valid one.
Status BackupStore::DropExceptOn(const Disk* kept, uint32_t incarnation) {
  for (const auto& disk : disks_) {
    if (disk.get() == kept || disk->failed() || disk->WasSwapped()) continue;
    const std::string folder = BackupOn(*disk, incarnation);
    for (const std::string& path : {IndexIn(folder), IncomingOn(*disk), folder}) {
      TRY(RemoveTree(disk->files(), path));
    }
  }
  return {};
}

Result<pb::DropBackupResponse> BackupStore::Drop(const pb::DropBackupRequest& request) {
  receiving_ = nullptr;
  partial_.reset();
  TRY(DropExceptOn(nullptr, request.incarnation()));
  return {};
}

// Includes the backups on failed disks, which may still be readable.
Result<pb::ListBackupsResponse> BackupStore::List(const pb::ListBackupsRequest&) {
  pb::ListBackupsResponse list;
  list.set_server_uuid(server_uuid_);
  for (uint32_t number = 0; number < disks_.size(); ++number) {
    Disk& disk = *disks_[number];
    for (const std::string& name : disk.files().List(BackupsOn(disk)).value_or(std::vector<std::string>())) {
      const auto incarnation = static_cast<uint32_t>(std::strtoul(name.c_str(), nullptr, 10));
      if (std::to_string(incarnation) != name) continue;
      pb::ListBackupsResponse::Backup& backup = *list.add_backups();
      backup.set_disk(number);
      backup.set_incarnation(incarnation);
      backup.set_header(
          ReadRange(disk.files(), IndexIn(BackupOn(disk, incarnation)), 0, kBackupHeaderBytes).value_or(""));
    }
  }
  return list;
}

Result<pb::ReadBackupResponse> BackupStore::Read(const pb::ReadBackupRequest& request) {
  if (request.disk() >= disks_.size()) return Fail(ErrorCode::kNotFound, "there is no such data directory");
  Disk& disk = *disks_[request.disk()];
  const std::string folder = BackupOn(disk, request.incarnation());
  const std::string path = request.has_table() ? PathIn(folder, request.table()) : IndexIn(folder);
  pb::ReadBackupResponse response;
  TRY_ASSIGN(*response.mutable_data(), ReadRange(disk.files(), path, request.offset(), kMaxIo));
  return response;
}

}  // namespace shoal

#include "metaserver/backup/backup_upload.h"

#include "metaserver/backup/write.h"
#include "metaserver/db/commit.h"
#include "metaserver/db/database.h"
#include "metaserver/registry/chunkservers.h"

namespace shoal::meta {
namespace {

constexpr size_t kUploadPiece = 256 << 10;  // bytes per message; small, because heartbeat replies queue behind it
// The most rounds per server: in each, the server may find more damaged files and ask for them.
constexpr int kOffers = 4;

}  // namespace

Task<Status> BackupUpload::OnPool(FunctionRef<Status()> job) {
  if (background_.stopping()) co_return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
  Status done;
  auto run = [&] { done = job(); };
  co_await pool_.Await(background_.loop(), run);
  co_return done;
}

Task<Status> BackupUpload::Prepare(int64_t time_ns, PinnedTables::Checksums* known) {
  logged_ = commit_.logged();
  PinnedTables& pinned = pinned_.emplace(*options_.files.files, database_);
  std::vector<size_t> fresh;
  auto pin = [&]() -> Status {
    TRY(pinned.Pin());
    highest_chunk_ = HighestChunk(database_.db());
    fresh = pinned.Recognize(known);
    return {};
  };
  CO_TRY(co_await OnPool(pin));
  for (const size_t table : fresh) {
    // Compute the file's checksum before verifying its blocks. In the other order, damage that occurs in between would
    // get a valid checksum.
    auto read = [&]() -> Status {
      TRY(pinned.Identify(table, known));
      Status good = pinned.CheckBlocks(table);
      if (!good) known->erase(pinned.PathOf(table));
      return good;
    };
    CO_TRY(co_await OnPool(read));
  }
  auto make = [&] { return MakeIndex(time_ns); };
  co_return co_await OnPool(make);
}

Status BackupUpload::MakeIndex(int64_t time_ns) {
  TRY_ASSIGN(const BackupHeader header, pinned_->Header(time_ns));
  if (header.txn < logged_.value) return Fail(ErrorCode::kCorrupt, "the log of the database lacks recent changes");
  BackupIndex& index = pinned_->index();
  TRY_ASSIGN(index_, BackupWriter::Encode(header, index));
  index.recent.clear();
  offer_.set_incarnation(header.incarnation);
  offer_.mutable_index()->set_checksum(BackupChecksum(index_));
  offer_.mutable_index()->set_size(index_.size());
  for (size_t table = 0; table < index.tables.size(); ++table) {
    pb::BackupFile& file = *offer_.add_tables();
    file.set_checksum(index.tables[table].checksum);
    file.set_size(index.tables[table].size);
    paths_[file.checksum()] = pinned_->PathOf(table);
  }
  return {};
}

Status BackupUpload::ReadPiece(pb::WriteBackupRequest* piece) const {
  std::string& bytes = *piece->mutable_data();
  bytes.clear();
  if (const auto path = paths_.find(piece->file().checksum()); path != paths_.end()) {
    TRY_ASSIGN(auto file, options_.files.files->Open(path->second, Files::Mode::kRead));
    bytes.resize(kUploadPiece);
    TRY_ASSIGN(const size_t got, file->Read(piece->offset(), {reinterpret_cast<uint8_t*>(bytes.data()), bytes.size()}));
    bytes.resize(got);
  } else if (piece->offset() < index_.size()) {
    bytes.assign(index_, piece->offset(), kUploadPiece);
  }
  return bytes.empty() ? Fail(ErrorCode::kCorrupt, "a file of the database is shorter than it was") : Status();
}

Task<Status> BackupUpload::SendTo(ServerId server) {
  for (int offers = 0; offers < kOffers; ++offers) {
    CO_TRY_ASSIGN(const pb::OfferBackupResponse answer, co_await servers_.Call<pb::OfferBackupResponse>(
                                                            server.value, pb::OFFER_BACKUP, offer_, kBackupCallTime));
    if (answer.missing().empty()) co_return Status();
    for (const pb::BackupFile& file : answer.missing()) {
      pb::WriteBackupRequest piece;
      *piece.mutable_file() = file;
      for (; piece.offset() < file.size(); piece.set_offset(piece.offset() + piece.data().size())) {
        auto read = [&] { return ReadPiece(&piece); };
        CO_TRY(co_await OnPool(read));
        CO_TRY(co_await servers_.Call<pb::WriteBackupResponse>(server.value, pb::WRITE_BACKUP, piece, kBackupCallTime));
        sent_bytes_ += piece.data().size();
      }
    }
  }
  co_return Fail(ErrorCode::kCorrupt, "it keeps finding damaged files in the backup");
}

Task<void> BackupUpload::Close() {
  auto release = [this] { pinned_.reset(); };
  co_await pool_.Await(background_.loop(), release);
}

}  // namespace shoal::meta

#include "metaserver/backup/backup_ops.h"

#include <fmt/format.h>
#include <leveldb/db.h>

#include <random>

#include "common/base/log.h"
#include "metaserver/backup/backups.h"
#include "metaserver/backup/write.h"
#include "metaserver/db/backup_marks.h"
#include "metaserver/db/db_reader.h"
#include "metaserver/db/manifest.h"
#include "metaserver/db/meta_env.h"
#include "metaserver/txn/primacy.h"

namespace shoal::meta {
namespace {

constexpr size_t kMaxHeld = 8;
constexpr Duration kIdle = 60s, kBackupTick = 5s;

}  // namespace

BackupOps::BackupOps(const CoreContext& context, leveldb::DB* db, const LogTracker& log, WorkQueue& pool,
                     Backups& backups)
    : CoreContext(context), db_(db), log_(log), pool_(pool), backups_(backups), marks_(backups.marks()) {}

void BackupOps::Register() {
  driver_.OnTask(pb::META_BACKUP_OPEN, this, &BackupOps::Open);
  driver_.OnTask(pb::META_BACKUP_READ, this, &BackupOps::Read);
  driver_.OnTask(pb::META_BACKUP_CLOSE, this, &BackupOps::Close);
  Arm();
}

void BackupOps::Arm() {
  if (primacy_) {
    pb::StandbyStatusResponse standbys;
    primacy_->Fill(&standbys);
    backups_.Inherit(standbys);
  }
  timer_ = env_.loop.RunAfter(kBackupTick, [this] {
    std::erase_if(held_,
                  [](const auto& entry) { return entry.second.reading == 0 && Now() - entry.second.used >= kIdle; });
    driver_.Spawn(RecordBackup());
    Arm();
  });
}

// Stores the start time of the last manual backup in the database. A standby that takes over then knows to keep the
// chunks that the backup refers to (CopyOnWrite). No backup waits for this, because backups are needed most when the
// database is in trouble.
Task<void> BackupOps::RecordBackup() {
  const int64_t began_ns = marks_.manual_ns;
  if (began_ns == recorded_ns_ || std::exchange(recording_, true)) co_return;
  auto op = [began_ns](View& view) -> Status {
    TRY_ASSIGN(const pb::LifeRecord* life, view.Get<pb::LifeRecord>(LifeKey()));
    if (life && life->manual_backup_ns() < began_ns)
      view.Mutable<pb::LifeRecord>(LifeKey())->set_manual_backup_ns(began_ns);
    return {};
  };
  const auto recorded = co_await driver_.Execute(op, CommitLevel::kDurable);
  if (recorded) recorded_ns_ = began_ns;
  recording_ = false;
}

Task<Result<TxnId>> BackupOps::Open(CallInfo, const pb::MetaBackupOpenRequest& request,
                                    pb::MetaBackupOpenResponse& response) {
  auto newest = [&] { response.set_newest_file(NewestFile(*env_.options.files.files, log_.dir())); };
  // Do this before taking the snapshot, so that the snapshot has everything in the files up to that one.
  co_await pool_.Await(env_.loop, newest);
  if (request.can_follow()) co_return TxnId();
  if (held_.size() >= kMaxHeld) {
    co_return Fail(ErrorCode::kBusy, fmt::format("{} backups are already running: try again later", held_.size()));
  }
  static thread_local std::mt19937_64 random{std::random_device{}()};
  uint64_t id = random() | 1;
  held_.try_emplace(id, db_);
  marks_.manual = BackupMarks::kAll;
  marks_.manual_ns = std::max(marks_.manual_ns.load(), WallClock());
  driver_.Spawn(RecordBackup());
  const std::string begin(1, '\0'), end(1, '\xff');
  leveldb::Range all(begin, end);
  uint64_t bytes = 0;
  db_->GetApproximateSizes(&all, 1, &bytes);
  response.set_id(id);
  response.set_estimated_bytes(bytes);
  LogInfo("a backup of the metadata as of transaction {} has started", commit_.logged().value);
  uint64_t highest = 0;
  Status noted;
  auto mark = [&] {
    highest = HighestChunk(db_);
    noted = NoteManualBackup(*env_.options.files.files, env_.options.data_dir);
  };
  co_await pool_.Await(env_.loop, mark);
  marks_.manual = highest;
  if (const auto it = held_.find(id); it != held_.end()) it->second.noted = noted;
  co_return TxnId();
}

Task<Result<TxnId>> BackupOps::Read(CallInfo, const pb::MetaBackupReadRequest& request,
                                    pb::MetaBackupReadResponse& response) {
  if (request.has_follow()) co_return co_await ReadNewest(request, response);
  auto it = held_.find(request.id());
  if (it == held_.end()) {
    co_return Fail(
        ErrorCode::kNotFound,
        "this backup was cancelled, as the metaserver was restarted or nothing was read for a minute: start it again");
  }
  Held& held = it->second;  // the entry is not erased while `reading` > 0
  ++held.reading;
  Result<pb::MetaBackupReadResponse> read;
  auto next = [&] { read = ReadBackupPiece(db_, held.snapshot.get(), request.after()); };
  co_await pool_.Await(env_.loop, next);
  --held.reading;
  held.used = std::chrono::steady_clock::now();
  if (!read) co_return Fail(read.error());
  response = std::move(*read);
  co_return TxnId();
}

Task<Result<TxnId>> BackupOps::ReadNewest(const pb::MetaBackupReadRequest& request,
                                          pb::MetaBackupReadResponse& response) {
  if (!primacy_) co_return Fail(ErrorCode::kNotSupported, "this metaserver has no standbys");
  const auto read = [&]() -> Status {
    const HeldSnapshot snapshot(db_);
    if (!request.follow().log_only()) {
      TRY_ASSIGN(response, ReadBackupPiece(db_, snapshot.get(), request.after()));
    }
    const DbReader reader{db_, snapshot.get()};
    TRY_ASSIGN(const auto commit, reader.Read<pb::CommitRecord>(CommitKey()));
    response.mutable_at()->set_term(commit.term());
    response.mutable_at()->set_txn(commit.txn());
    return {};
  };
  Status done;
  auto next = [&] { done = read(); };
  co_await pool_.Await(env_.loop, next);
  if (done) done = primacy_->AddLog(request.follow(), &response);
  if (!done) co_return Fail(done.error());
  co_return TxnId();
}

Task<Result<TxnId>> BackupOps::Close(CallInfo, const pb::MetaBackupCloseRequest& request,
                                     pb::MetaBackupCloseResponse&) {
  auto it = held_.find(request.id());
  if (it == held_.end()) co_return TxnId();
  const Status noted = it->second.noted;
  if (it->second.reading == 0) held_.erase(it);
  if (!noted && recorded_ns_ != marks_.manual_ns) co_return Fail(ErrorCode::kReadOnly, noted.error().message);
  co_return TxnId();
}

}  // namespace shoal::meta

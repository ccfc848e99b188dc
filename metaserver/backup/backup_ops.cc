#include "metaserver/backup/backup_ops.h"

#include <fmt/format.h>
#include <leveldb/db.h>

#include <random>

#include "common/base/log.h"
#include "metaserver/backup/write.h"
#include "metaserver/db/backup_marks.h"
#include "metaserver/db/manifest.h"
#include "metaserver/db/meta_env.h"

namespace shoal::meta {
namespace {

constexpr size_t kMaxHeld = 8;
constexpr Duration kIdle = 60s, kBackupTick = 5s;

}  // namespace

BackupOps::BackupOps(const Environment& env, Driver& driver, Commit& commit, leveldb::DB* db, const LogTracker& log,
                     ReaderPool& pool, BackupMarks& marks)
    : env_(env), driver_(driver), commit_(commit), db_(db), log_(log), pool_(pool), marks_(marks) {}

BackupOps::~BackupOps() {
  for (auto& [id, held] : held_) db_->ReleaseSnapshot(held.snapshot);
}

void BackupOps::Register() {
  driver_.OnTask(pb::META_BACKUP_OPEN, this, &BackupOps::Open);
  driver_.OnTask(pb::META_BACKUP_READ, this, &BackupOps::Read);
  driver_.OnTask(pb::META_BACKUP_CLOSE, this, &BackupOps::Close);
  Arm();
}

void BackupOps::Arm() {
  timer_ = env_.loop.RunAfter(kBackupTick, [this] {
    GiveUpIdle(kIdle);
    Arm();
  });
}

void BackupOps::GiveUpIdle(Duration idle) {
  auto now = std::chrono::steady_clock::now();
  std::erase_if(held_, [&](auto& entry) {
    if (entry.second.reading > 0 || now - entry.second.used < idle) return false;
    db_->ReleaseSnapshot(entry.second.snapshot);
    return true;
  });
}

template <typename T>
Task<T> BackupOps::OnPool(std::function<T()> read) {
  OneShot<T> result(env_.loop);
  pool_.Run([this, &read, &result] {
    env_.loop.Post([&result, value = std::make_shared<T>(read())] { result.Set(std::move(*value)); });
  });
  co_return co_await result;
}

// For CopyOnWrite. No backup waits for this: a metaserver that can't write deletes no chunk either.
Task<void> BackupOps::RecordBackup() {
  auto op = [](View& view) -> Status {
    TRY_ASSIGN(const pb::LifeRecord* life, view.Get<pb::LifeRecord>(LifeKey()));
    if (life) view.Mutable<pb::LifeRecord>(LifeKey())->set_manual_backup_ns(view.now_ns());
    return {};
  };
  (void)co_await driver_.Execute(op, CommitLevel::kDurable);
}

Task<Result<TxnId>> BackupOps::Open(CallInfo, const pb::MetaBackupOpenRequest&, pb::MetaBackupOpenResponse& response) {
  std::function<uint64_t()> newest = [this] { return NewestFile(*env_.options.files.files, log_.dir()); };
  response.set_newest_file(co_await OnPool(newest));  // before the snapshot: that has all that is in these files
  if (held_.size() >= kMaxHeld) {
    co_return Fail(ErrorCode::kBusy, fmt::format("{} backups are already running: try again later", held_.size()));
  }
  static thread_local std::mt19937_64 random{std::random_device{}()};
  uint64_t id = random() | 1;
  held_[id] = {db_->GetSnapshot(), std::chrono::steady_clock::now(), 0};
  marks_.manual = BackupMarks::kAll;
  driver_.Spawn(RecordBackup());
  const std::string begin(1, '\0'), end(1, '\xff');
  leveldb::Range all(begin, end);
  uint64_t bytes = 0;
  db_->GetApproximateSizes(&all, 1, &bytes);
  response.set_id(id);
  response.set_estimated_bytes(bytes);
  LogInfo("a backup of the metadata as of transaction {} has started", commit_.logged().value);
  std::function<uint64_t()> highest = [this] { return HighestChunk(db_); };
  marks_.manual = co_await OnPool(highest);
  co_return TxnId();
}

Task<Result<TxnId>> BackupOps::Read(CallInfo, const pb::MetaBackupReadRequest& request,
                                    pb::MetaBackupReadResponse& response) {
  auto it = held_.find(request.id());
  if (it == held_.end()) {
    co_return Fail(
        ErrorCode::kNotFound,
        "this backup was cancelled, as the metaserver was restarted or nothing was read for a minute: start it again");
  }
  Held& held = it->second;  // stays while it is being read
  ++held.reading;
  using Piece = Result<pb::MetaBackupReadResponse>;
  std::function<Piece()> next = [this, snapshot = held.snapshot, &request] {
    return ReadBackupPiece(db_, snapshot, request.after());
  };
  Piece read = co_await OnPool(next);
  --held.reading;
  held.used = std::chrono::steady_clock::now();
  if (!read) co_return Fail(read.error());
  response = std::move(*read);
  co_return TxnId();
}

Task<Result<TxnId>> BackupOps::Close(CallInfo, const pb::MetaBackupCloseRequest& request,
                                     pb::MetaBackupCloseResponse&) {
  auto it = held_.find(request.id());
  if (it != held_.end() && it->second.reading == 0) {
    db_->ReleaseSnapshot(it->second.snapshot);
    held_.erase(it);
  }
  co_return TxnId();
}

}  // namespace shoal::meta

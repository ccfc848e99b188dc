#include "metaserver/standby/state_copy.h"

#include <leveldb/write_batch.h>

#include <thread>

#include "common/base/clock.h"
#include "common/base/fault_point.h"
#include "common/base/test_cap.h"
#include "common/proto/record.pb.h"
#include "metaserver/db/keys.h"
#include "metaserver/db/replace_state.h"
#include "metaserver/db/state_db.h"
#include "metaserver/standby/changes.h"

namespace shoal::meta::standby {
namespace {

constexpr Duration kCopyStepTime = 60s, kAfterFailedCopy = 1s;
// How often the primary's log is fetched while the copy of database records is paused by its rate limit.
constexpr Duration kLogEvery = 100ms;
const size_t kLogInPiece = TestCap<size_t>(2 << 20, 16 << 10);
// Updates to records already copied are buffered up to this many bytes. LevelDB loads sorted records cheaply only if
// its tables don't mix them with updates of earlier keys.
const size_t kChangesHeldBack = TestCap<size_t>(32 << 20);

void PauseUntil(SteadyTime until, const std::atomic<bool>& cancelled) {
  while (!cancelled && Now() < until) std::this_thread::sleep_for(std::min<Duration>(until - Now(), 20ms));
}

// Writes what the primary sends into the new database.
class CopyLoader {
 public:
  explicit CopyLoader(StateDb& state) : state_(state) {}

  // Writes one response to the database, and returns the size of its records in bytes.
  Result<size_t> Load(const pb::MetaBackupReadResponse& piece) {
    TRY(TakeLog(piece));
    leveldb::WriteBatch batch;
    for (const pb::MetaRecord& record : piece.records()) {
      batch.Put(record.key(), record.value());
      if (pb::CommitRecord commit; record.key() == commit_key_.view() && commit.ParseFromString(record.value()))
        at_ = {commit.term(), commit.txn()};
    }
    if (piece.has_at()) at_ = {piece.at().term(), piece.at().txn()};
    if (at_.term == 0) return Fail(ErrorCode::kCorrupt, "the primary's metadata has no commit record with a term");
    if (piece.records().empty() && !piece.end()) return 0;
    if (!piece.records().empty()) last_key_ = piece.records().rbegin()->key();
    const size_t bytes = batch.ApproximateSize();
    TRY(state_.Write(batch, piece.end()));
    FAULT_POINT("standby:copying");
    return bytes;
  }
  const std::string& last_key() const { return last_key_; }
  Position at() const { return at_; }

 private:
  // Buffers the response's log entries that update records already copied, and writes them when the buffer is full or
  // the copy ends. The delay is safe, because the records in later responses all have higher keys.
  Status TakeLog(const pb::MetaBackupReadResponse& piece) {
    log_ += piece.changes();
    const size_t whole = log_.size() - std::min<uint64_t>(log_.size(), piece.at().offset());
    std::string_view cluster;
    if (!ReadChanges(std::string_view(log_).substr(0, whole), &changes_, &cluster, last_key_))
      return Fail(ErrorCode::kBadMessage, "the primary has sent changes that can't be understood");
    log_.erase(0, whole);
    if (changes_.ApproximateSize() < kChangesHeldBack && !piece.end()) return {};
    return state_.Write(changes_, false);
  }

  StateDb& state_;
  const Key commit_key_ = CommitKey();
  std::string last_key_;
  std::string log_;  // the start of a log entry whose rest has not arrived yet
  leveldb::WriteBatch changes_;
  Position at_;
};

}  // namespace

Status ReadLog(const GroupLog& log, const pb::LogCursor& from, pb::MetaBackupReadResponse* piece) {
  const Position end{piece->at().term(), piece->at().txn()};
  Position at{from.term(), from.txn()};
  if (at.term == 0 || at == end) return {};
  if (end < at || !log.Has(at) || !log.Has(end))
    return Fail(ErrorCode::kNotFound, "the copy has fallen behind by more changes than the primary keeps");
  uint64_t offset = from.offset();
  for (auto group = log.groups().end() - static_cast<ptrdiff_t>(log.CountBehind(at)); at < end; ++group) {
    const std::string_view changes = *group->changes;
    if (offset > changes.size()) return Fail(ErrorCode::kInvalidArgument, "there is no such place in the log");
    const std::string_view part = changes.substr(offset, kLogInPiece - piece->changes().size());
    piece->mutable_changes()->append(part);
    offset += part.size();
    if (offset < changes.size()) break;
    offset = 0;
    at = group->at;
  }
  if (at == end) return {};
  piece->clear_records();
  piece->set_end(false);
  piece->set_behind(true);
  piece->mutable_at()->set_term(at.term);
  piece->mutable_at()->set_txn(at.txn);
  piece->mutable_at()->set_offset(offset);
  return {};
}

void StateCopy::Begin(const Address& primary, std::function<void(Result<Position>)> done) {
  Cancel();
  job_ = std::make_shared<Job>(loop_, context_, primary);
  thread_.Push([this, job = job_, done = std::move(done)]() mutable {
    Result<Position> copied = Copy(*job);
    RunOn(loop_, job->channel.Stop());
    if (!copied) PauseUntil(Now() + kAfterFailedCopy, job->cancelled);
    loop_.Post([this, job = std::move(job), copied, done] {
      if (job->cancelled) return;
      job_.reset();
      done(copied);
    });
  });
}

void StateCopy::Cancel() {
  if (!job_) return;
  job_->cancelled = true;
  std::exchange(job_, nullptr)->channel.Close();
}

Result<Position> StateCopy::Copy(Job& job) {
  TRY_ASSIGN(const std::shared_ptr<Connection> connection, RunOn(loop_, job.channel.Get(kCopyStepTime)));
  pb::MetaBackupOpenRequest open;
  open.set_can_follow(true);
  TRY_ASSIGN(const auto opened, RunOn(loop_, CallTyped<pb::MetaBackupOpenResponse>(connection, pb::META_BACKUP_OPEN,
                                                                                   open, Payload(), kCopyStepTime)));
  Position end;
  const auto fill = [&](StateDb& state) { return Fill(job, connection, state, &end); };
  TRY(PrepareState(options_.files, options_.data_dir, fill, opened.message.newest_file()));
  return end;
}

Status StateCopy::Fill(Job& job, const std::shared_ptr<Connection>& connection, StateDb& state, Position* end) {
  const uint64_t rate = options_.copy_rate.value_or(uint64_t{64} << 20);
  const SteadyTime began = Now();
  uint64_t log_bytes = 0;
  CopyLoader loader(state);
  pb::MetaBackupReadRequest request;
  request.mutable_follow()->set_member(member_);
  while (true) {
    TRY_ASSIGN(const auto piece,
               RunOn(loop_, CallTyped<pb::MetaBackupReadResponse>(connection, pb::META_BACKUP_READ, request, Payload(),
                                                                  kCopyStepTime)));
    TRY_ASSIGN(const size_t bytes, loader.Load(piece.message));
    job.bytes += bytes;
    if (piece.message.end()) break;
    request.set_after(loader.last_key());
    log_bytes += piece.message.changes().size();
    const uint64_t paced = job.bytes - std::min<uint64_t>(job.bytes, log_bytes);
    const SteadyTime due = began + std::chrono::microseconds(rate ? paced * 1'000'000 / rate : 0);
    if (!piece.message.behind()) PauseUntil(std::min<SteadyTime>(due, Now() + kLogEvery), job.cancelled);
    *request.mutable_follow()->mutable_at() = piece.message.at();
    request.mutable_follow()->set_log_only(piece.message.behind() || Now() < due);
  }
  *end = loader.at();
  return state.Sync();
}

}  // namespace shoal::meta::standby

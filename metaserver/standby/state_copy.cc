#include "metaserver/standby/state_copy.h"

#include <leveldb/write_batch.h>

#include <thread>

#include "common/base/clock.h"
#include "common/base/fault_point.h"
#include "common/proto/admin.pb.h"
#include "common/proto/record.pb.h"
#include "metaserver/db/keys.h"
#include "metaserver/db/replace_state.h"
#include "metaserver/db/state_db.h"

namespace shoal::meta::standby {
namespace {

constexpr Duration kCopyStepTime = 60s, kAfterFailedCopy = 1s;

void PauseUntil(SteadyTime until, const std::atomic<bool>& cancelled) {
  while (!cancelled && Now() < until) std::this_thread::sleep_for(std::min<Duration>(until - Now(), 20ms));
}

}  // namespace

void StateCopy::Begin(const Address& primary, std::function<void(Result<Position>)> done) {
  Cancel();
  job_ = std::make_shared<Job>(loop_, context_, primary);
  thread_.Run([this, job = job_, done = std::move(done)]() mutable {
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
  const pb::MetaBackupOpenRequest open;
  TRY_ASSIGN(const auto snapshot, RunOn(loop_, CallTyped<pb::MetaBackupOpenResponse>(connection, pb::META_BACKUP_OPEN,
                                                                                     open, Payload(), kCopyStepTime)));
  const uint64_t id = snapshot.message.id();
  Position end;
  const auto fill = [&](StateDb& state) { return Fill(job, connection, id, state, &end); };
  const Status made = PrepareState(options_.files, options_.data_dir, fill, snapshot.message.newest_file());
  pb::MetaBackupCloseRequest close;
  close.set_id(id);
  (void)RunOn(loop_, CallTyped<pb::MetaBackupCloseResponse>(connection, pb::META_BACKUP_CLOSE, close, Payload(), 1s));
  TRY(made);
  return end;
}

Status StateCopy::Fill(Job& job, const std::shared_ptr<Connection>& connection, uint64_t id, StateDb& state,
                       Position* end) {
  const Key commit_key = CommitKey();
  const SteadyTime began = Now();
  pb::MetaBackupReadRequest request;
  request.set_id(id);
  for (bool more = true; more;) {
    TRY_ASSIGN(const auto piece,
               RunOn(loop_, CallTyped<pb::MetaBackupReadResponse>(connection, pb::META_BACKUP_READ, request, Payload(),
                                                                  kCopyStepTime)));
    leveldb::WriteBatch batch;
    for (const pb::MetaRecord& record : piece.message.records()) {
      batch.Put(record.key(), record.value());
      if (pb::CommitRecord commit; record.key() == commit_key.view() && commit.ParseFromString(record.value()))
        *end = {commit.term(), commit.txn()};
    }
    more = !piece.message.end();
    if (!piece.message.records().empty()) request.set_after(piece.message.records().rbegin()->key());
    job.bytes += batch.ApproximateSize();
    TRY(state.Write(batch, !more));
    FAULT_POINT("standby:copying");
    if (const uint64_t rate = options_.copy_rate.value_or(uint64_t{64} << 20); rate != 0 && more)
      PauseUntil(began + std::chrono::microseconds(job.bytes * 1'000'000 / rate), job.cancelled);
  }
  if (end->term == 0) return Fail(ErrorCode::kCorrupt, "the primary's metadata has no commit record with a term");
  return state.Sync();
}

}  // namespace shoal::meta::standby

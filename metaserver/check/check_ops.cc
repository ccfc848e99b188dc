#include "metaserver/check/check_ops.h"

#include <filesystem>
#include <random>

#include "common/base/log.h"
#include "metaserver/db/held_snapshot.h"
#include "metaserver/db/quiet_thread.h"

namespace shoal::meta {
namespace {

constexpr Duration kAbandoned = 60s, kCheckTick = 5s;

// Left by a process that was killed in a check.
void RemoveOldScratch(const std::string& dir) {
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator(dir, error)) {
    if (entry.path().filename().string().starts_with("check-")) std::filesystem::remove_all(entry.path(), error);
  }
}

}  // namespace

CheckOps::CheckOps(const CoreContext& context, leveldb::DB* db) : CoreContext(context), db_(db) {}

CheckOps::~CheckOps() { pool_.Finish(); }

void CheckOps::Register() {
  driver_.OnTask(pb::META_CHECK_START, this, &CheckOps::Begin);
  driver_.OnTask(pb::META_CHECK_POLL, this, &CheckOps::Poll);
  driver_.OnTask(pb::META_CHECK_STOP, this, &CheckOps::End);
  RemoveOldScratch(env_.options.data_dir);
  pool_.Push(LowerThreadPriority);
  Arm();
}

void CheckOps::Arm() {
  timer_ = env_.loop.RunAfter(kCheckTick, [this] {
    bool abandoned = check_ && !check_->done && std::chrono::steady_clock::now() - check_->asked > kAbandoned;
    if (abandoned) check_->progress.stop = true;
    Arm();
  });
}

void CheckOps::Interrupt() {
  timer_.reset();
  if (check_) check_->progress.stop = true;
}

Task<Result<TxnId>> CheckOps::Begin(CallInfo, const pb::MetaCheckStartRequest&, pb::MetaCheckStartResponse& response) {
  if (check_ && !check_->done) {
    co_return Fail(ErrorCode::kBusy, "another check of the metadata is running: try again later");
  }
  static thread_local std::mt19937_64 random{std::random_device{}()};
  check_ = std::make_shared<Check>();
  check_->id = random() | 1;
  check_->asked = std::chrono::steady_clock::now();
  response.set_id(check_->id);
  driver_.Spawn(Run(check_));
  co_return TxnId();
}

Task<void> CheckOps::Run(std::shared_ptr<Check> check) {
  const HeldSnapshot snapshot(db_);
  Result<CheckResult> result;
  auto run = [&] {
    result = CheckState(db_, snapshot.get(), env_.options.data_dir, check->progress, env_.options.dentry_hash_bits,
                        {.threads = static_cast<size_t>(env_.options.reader_threads) / 2});
  };
  co_await pool_.Await(env_.loop, run);
  if (result) LogInfo("the metadata was checked: {} problems", result->problems);
  check->result.emplace(std::move(result));
  check->done = true;
}

Task<Result<TxnId>> CheckOps::Poll(CallInfo, const pb::MetaCheckPollRequest& request,
                                   pb::MetaCheckPollResponse& response) {
  if (!check_ || check_->id != request.id()) {
    co_return Fail(
        ErrorCode::kNotFound,
        "this check was cancelled, as the metaserver was restarted or another check was started: start it again");
  }
  Check& check = *check_;
  check.asked = std::chrono::steady_clock::now();
  response.set_done(check.done);
  response.set_phase(check.progress.phase.load());
  response.set_records(check.progress.records);
  response.set_estimated_records(check.progress.estimated);
  if (!check.done) co_return TxnId();
  if (!*check.result) {
    response.set_error(check.result->error().message);
    co_return TxnId();
  }
  const CheckResult& result = **check.result;
  response.set_problems(result.problems);
  for (const pb::MetaFinding& finding : result.findings) *response.add_findings() = finding;
  response.set_cluster_uuid(result.cluster_uuid);
  response.set_incarnation(result.incarnation);
  response.set_txn(result.txn);
  response.set_inodes(result.inodes);
  response.set_names(result.names);
  response.set_chunks(result.chunks);
  response.set_replicas(result.replicas);
  co_return TxnId();
}

Task<Result<TxnId>> CheckOps::End(CallInfo, const pb::MetaCheckStopRequest& request, pb::MetaCheckStopResponse&) {
  if (check_ && check_->id == request.id()) check_->progress.stop = true;
  co_return TxnId();
}

}  // namespace shoal::meta

#include "metaserver/db/commit.h"

#include <leveldb/write_batch.h>

#include "common/base/clock.h"
#include "common/base/log.h"

namespace shoal::meta {
namespace {

// A batch that is not urgent is written when no other has come for kPatience, and after kLongestPatience at the latest.
// Grouping pays, since each group costs a write, a packet to each client, and a round trip to the standbys.
constexpr Duration kPatience = 2ms, kLongestPatience = 8ms;

}  // namespace

Commit::Commit(EventLoop& loop, CommitSink& sink, TxnId last, uint64_t step)
    : loop_(loop),
      sink_(sink),
      recovered_(last),
      first_(last.value + step),
      submitted_(first_),
      flushed_(first_),
      logged_(first_),
      durable_(first_),
      queue_(std::make_unique<leveldb::WriteBatch>()),
      alive_(std::make_shared<bool>(true)) {
  FlushLoop(this, alive_).handle.resume();
  sink_.Start({.logged = [this](TxnId txn) { StepLogged(txn); },
               .durable = [this](TxnId txn) { StepDurable(txn); },
               .failed = [this](const Error& error) { Failed(error); }});
}

Commit::~Commit() { Stop(); }

void Commit::Stop() {
  if (stopped_) return;
  Flush();
  stopped_ = true;
  *alive_ = false;
  if (flusher_) std::exchange(flusher_, {}).resume();
  sink_.Stop();
  Status cancelled = Fail(ErrorCode::kCancelled, "the metaserver is stopping");
  for (auto* waiters : {&logged_waiters_, &durable_waiters_}) {
    for (Waiter& waiter : std::exchange(*waiters, {})) waiter.done(cancelled);
  }
}

void Commit::Submit(TxnId txn, const leveldb::WriteBatch& batch, bool patient) {
  CHECK(txn == Next());
  submitted_ = txn;
  submitted_bytes_ += batch.ApproximateSize();
  if (health_) queue_->Append(batch);
  if (!patient) return Hurry();
  last_patient_ = Now();
  if (!patience_) AwaitMore(last_patient_ + kLongestPatience);
}

void Commit::AwaitMore(SteadyTime latest) {
  const Duration left = std::min<SteadyTime>(last_patient_ + kPatience, latest) - Now();
  if (left <= 0us) return Hurry();
  patience_ = loop_.RunAfter(left, [this, latest] { AwaitMore(latest); });
}

task_internal::Detached Commit::FlushLoop(Commit* self, std::shared_ptr<bool> alive) {
  struct Hurried {
    Commit& commit;
    bool await_ready() const noexcept { return false; }
    void await_suspend(std::coroutine_handle<> h) noexcept { commit.flusher_ = h; }
    void await_resume() const noexcept {}
  };
  while (*alive) {
    co_await Hurried{*self};
    if (*alive) self->Flush();
  }
}

void Commit::Flush() {
  patience_.reset();
  if (stopped_ || !health_ || flushed_ == submitted_) return;
  flushed_ = submitted_;
  sink_.Write(flushed_, *queue_);
}

void Commit::Failed(const Error& error) {
  if (!health_) return;
  if (error.code != ErrorCode::kCancelled) {
    if (on_failed_) {
      on_failed_(error);
    } else {
      LogError("{}", error.message);
    }
  }
  health_ = Fail(error);
  sink_.Abandon();
  for (auto* waiters : {&logged_waiters_, &durable_waiters_}) {
    for (Waiter& waiter : std::exchange(*waiters, {})) waiter.done(health_);
  }
}

void Commit::StepLogged(TxnId txn) {
  if (!health_ || txn <= logged_) return;
  logged_ = txn;
  if (txn == submitted_) marks_.emplace_back(txn, submitted_bytes_);
  if (on_logged_) on_logged_(txn);
  Release(logged_waiters_, txn);
  if (!durable_waiters_.empty() && durable_waiters_.front().txn <= txn) sink_.Sync();
}

void Commit::StepDurable(TxnId txn) {
  if (!health_ || txn <= durable_) return;
  durable_ = txn;
  for (; !marks_.empty() && marks_.front().first <= txn; marks_.pop_front()) durable_bytes_ = marks_.front().second;
  Release(durable_waiters_, txn);
  if (!durable_waiters_.empty() && durable_waiters_.front().txn <= logged_) sink_.Sync();
}

void Commit::Insert(std::deque<Waiter>& waiters, Waiter waiter) {
  // Keep the waiters sorted by transaction. Search from the end, where a new one nearly always belongs.
  auto place = waiters.end();
  while (place != waiters.begin() && std::prev(place)->txn > waiter.txn) --place;
  waiters.insert(place, std::move(waiter));
}

void Commit::Release(std::deque<Waiter>& waiters, TxnId reached) {
  while (!waiters.empty() && waiters.front().txn <= reached) {
    auto done = std::move(waiters.front().done);
    waiters.pop_front();
    done(Status());
  }
}

void Commit::WhenReached(TxnId txn, CommitLevel level, std::move_only_function<void(const Status&)> done,
                         bool patient) {
  if (txn <= (level == CommitLevel::kLogged ? logged_ : durable_)) return done(Status());
  if (!health_) return done(health_);
  if (stopped_) return done(Fail(ErrorCode::kCancelled, "the metaserver is stopping"));
  if (!patient) Hurry();
  Insert(level == CommitLevel::kLogged ? logged_waiters_ : durable_waiters_, Waiter{txn, std::move(done)});
  if (level == CommitLevel::kDurable && txn <= logged_) sink_.Sync();
}

Task<Status> Commit::Wait(TxnId txn, CommitLevel level) {
  OneShot<Status> reached(loop_);
  WhenReached(txn, level, [&reached](const Status& status) { reached.Set(status); });
  co_return co_await reached;
}

}  // namespace shoal::meta

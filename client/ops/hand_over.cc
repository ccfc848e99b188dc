// How a client finishes its pending work and leaves its session to the process that replaces it.
#include "client/ops/engine_impl.h"

namespace shoal::client {
namespace {

Task<void> RunInto(Task<Status> work, std::shared_ptr<OneShot<Status>> done) { done->Set(co_await work); }

std::unexpected<Error> NotWrittenInTime() {
  return Fail(ErrorCode::kTimeout, "the mount could not write out its data in time: see 'shoal health'");
}

}  // namespace

// Returns the result of `work`, or kTimeout after `timeout`. In that case `work` keeps running in the background.
Task<Status> Succession::Within(Duration timeout, Task<Status> work) {
  const auto done = std::make_shared<OneShot<Status>>(core_.loop);
  const auto alarm = core_.loop.RunAfter(timeout, [done] { done->Set(NotWrittenInTime()); });
  core_.tasks.Spawn(RunInto(std::move(work), done));
  OneShot<Status>& outcome = *done;
  co_return co_await outcome;
}

Task<Status> Succession::WriteOut(Duration timeout) { return Within(timeout, FlushAndSync()); }

Task<Status> Succession::FlushAndSync() {
  CO_TRY(co_await parts_.writer.FlushAll());
  if (core_.unstable == 0) co_return Status{};
  const Cred root;
  co_return co_await parts_.sync_all.Sync(root);
}

Task<Status> Succession::Freeze(Duration timeout) {
  CHECK(core_.journal && !core_.inheriting);
  CO_TRY(co_await Within(timeout, Drain(Core::Now() + timeout)));
  JournalHead& head = core_.journal->head();
  if (head.missing != 0)
    co_return Fail(ErrorCode::kTooLarge, "the mount's journal could not grow: see its log, and 'ulimit -f -v'");
  StoreWord(head.frozen, 1);
  parts_.Abandon();
  co_return Status{};
}

// Waits until no writes or requests are pending, so that the replacing process has nothing to repeat.
Task<Status> Succession::Drain(SteadyTime deadline) {
  while (!core_.stopping && Core::Now() < deadline) {
    CO_TRY(co_await parts_.writer.FlushAll());
    co_await core_.session.EarlyAnswered();
    co_await parts_.early.calls().Reviewed();
    co_await parts_.locks.ReturnAll();
    co_await core_.session.SendReleases();
    const bool clean = std::ranges::all_of(core_.to_write, [](const StatePtr& state) { return state->IsClean(); });
    if (clean && core_.session.IsQuiet()) co_return Status{};
    co_await core_.loop.Sleep(1ms);
  }
  co_return NotWrittenInTime();
}

}  // namespace shoal::client

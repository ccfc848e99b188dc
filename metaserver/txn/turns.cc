#include "metaserver/txn/turns.h"

namespace shoal::meta {

bool Turns::IsNow(const pb::Caller& caller) const {
  if (caller.after() == 0) return true;
  const Session* session = sessions_.Find(SessionId(caller.session()));
  return !session || caller.after() <= session->early_done;
}

Task<Status> Turns::Wait(const pb::Caller* caller, SteadyTime until) {
  std::unique_ptr<EventLoop::Timer> alarm;
  while (!IsNow(*caller)) {
    const SteadyTime now = std::chrono::steady_clock::now();
    if (stopping_) co_return Fail(ErrorCode::kNotReady, "the metaserver is stopping");
    if (now >= until)
      co_return Fail(ErrorCode::kTimeout, "an earlier request of this client has not been executed yet");
    if (!alarm && until != SteadyTime::max()) alarm = loop_.RunAfter(until - now, [this] { changed_.WakeAll(); });
    co_await changed_.Wait();
  }
  // What it would be given now, nobody would take away again.
  const Session* session = sessions_.Find(SessionId(caller->session()));
  if (!session) co_return NoSession();
  co_return Status();
}

void Turns::Over(const pb::Caller& caller, const Status& outcome) {
  if (caller.early() == 0 || (!outcome && IsSentAgain(outcome.error().code))) return;
  Session* session = sessions_.Find(SessionId(caller.session()));
  if (!session || session->early_done >= caller.early()) return;
  session->early_done = caller.early();
  if (!changed_.empty()) changed_.WakeAll();
}

void Turns::Stop() {
  stopping_ = true;
  changed_.WakeAll();
}

}  // namespace shoal::meta

#include "client/ops/write_pause.h"

#include <algorithm>

#include "common/proto/areas.pb.h"

namespace shoal::client {

void WritePause::Hear(Request request) {
  pb::PauseWritesRequest message;
  if (Status parsed = request.Parse(message); !parsed) return request.AnswerError(parsed.error());
  if (message.step() == pb::PauseWritesRequest::RESUME) {
    Stop();
    return request.Answer(pb::PauseWritesResponse());
  }
  // Refuse until the session is open: the client may still have to replay requests that the metaserver has lost.
  if (core_.stopping || !core_.session.connected())
    return request.AnswerError({ErrorCode::kNotReady, "the client is connecting or stopping"});
  const bool hold = message.step() == pb::PauseWritesRequest::HOLD;
  core_.shares_chunks = true;
  Enter(hold ? WriteGate::Phase::kClosing : WriteGate::Phase::kDraining);
  exempt_.clear();
  for (const uint64_t inode : message.exempt()) exempt_.emplace(inode);
  limit_ =
      core_.loop.RunAfter(std::chrono::milliseconds(message.limit_ms()), [this] { Enter(WriteGate::Phase::kOpen); });
  core_.tasks.Spawn(WriteOut(std::move(request), hold));
}

void WritePause::Stop() {
  limit_.reset();
  Enter(WriteGate::Phase::kOpen);
}

void WritePause::Enter(WriteGate::Phase phase) {
  if (!core_.gate.sends()) {
    for (const auto& [inode, state] : core_.states) {
      if (!exempt_.contains(inode)) state->locations.DropGrants();
    }
  }
  ++steps_;
  core_.gate.Set(phase);
}

Task<void> WritePause::FlushIncluded() {
  const std::vector<StatePtr> all(core_.to_write.begin(), core_.to_write.end());
  TaskGroup group(core_.loop);
  for (const StatePtr& state : all) {
    if (!exempt_.contains(state->inode)) group.Spawn(writer_.Drain(state));
  }
  co_await group.Join();
}

bool WritePause::IsAllCommitted() const {
  return std::ranges::all_of(core_.to_write, [this](const StatePtr& state) {
    if (exempt_.contains(state->inode)) return true;
    return !state->HoldsBack() && state->writers.AllIdle() && !state->uncommitted.IsPending() &&
           !state->uncommitted.IsUnderWay();
  });
}

Task<void> WritePause::WriteOut(Request request, bool hold) {
  const uint64_t step = steps_;
  for (bool done = false; !done && step == steps_; done = !hold || IsAllCommitted()) {
    co_await FlushIncluded();
    co_await core_.session.EarlyAnswered();
    co_await core_.loop.Yield();
  }
  if (step != steps_) {
    request.AnswerError({ErrorCode::kTimeout, "it could not write out its data in time"});
    co_return;
  }
  if (hold) Enter(WriteGate::Phase::kClosed);
  request.Answer(pb::PauseWritesResponse());
}

}  // namespace shoal::client

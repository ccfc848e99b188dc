#include "client/session/link_watch.h"

#include "common/base/clock.h"
#include "common/cluster/prober.h"

namespace shoal::client {
namespace {

constexpr Duration kLookPause = 500ms;

}  // namespace

LinkWatch::LinkWatch(EventLoop& loop, RpcContext& context, Unreached& unreached)
    : unreached_(unreached), prober_(std::make_unique<Prober>(loop, context)) {}

LinkWatch::~LinkWatch() = default;

void LinkWatch::NoteLate(const std::string& address) {
  if (address.empty()) return;
  late_.insert(address);
  NoteInvolved(address);
}

void LinkWatch::TellLate(Unreached::Addresses* late) {
  for (const std::string& address : std::exchange(untold_, {})) *late->Add() = address;
}

void LinkWatch::Hear(const Unreached::Addresses& left_out, const Unreached::Addresses& not_serving) {
  left_out_ = {left_out.begin(), left_out.end()};
  for (const std::string& address : not_serving) {
    prober_->Remove(address);
    broken_.erase(address);
  }
}

bool LinkWatch::Tick() {
  bool healed = false;
  for (const auto& [address, report] : prober_->Reports()) {
    // Only a silent server makes callers wait. So stop probing one that has answered or that refuses connections.
    const WhyUnreached why = WhyUnreached::Of(report.failure());
    if (why.reason != ErrorReason::kNoAnswer && why.reason != ErrorReason::kLargePacketsLost) {
      prober_->Remove(address);
      healed |= broken_.erase(address) > 0;
      if (report.failures() == 0) unreached_.Note(address, Status());
    } else if (report.failures() >= kFailedProbes && broken_.insert(address).second) {
      unreached_.Note(address, Fail(ErrorCode::kUnavailable, why.text, why.reason));
    }
  }
  if (late_.empty() || Now() < next_look_) return healed;
  next_look_ = Now() + kLookPause;
  for (const std::string& address : std::exchange(late_, {})) {
    pb::ProbeTarget target;
    target.set_address(address);
    if (!IsLeftOut(address)) prober_->Add(target);
  }
  return true;
}

Task<void> LinkWatch::Stop() { return prober_->Stop(); }

}  // namespace shoal::client

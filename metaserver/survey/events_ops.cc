#include "metaserver/survey/events_ops.h"

#include <algorithm>

#include "common/base/test_cap.h"
#include "metaserver/events/journal.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {
namespace {

const uint32_t kMaxAnswered = TestCap<uint32_t>(20'000, 50);  // of one answer
constexpr size_t kMaxAnsweredBytes = 3 << 20;                 // which must fit into a message
constexpr Duration kLongestEventWait = 60s;

bool IsWanted(const pb::EventsRequest& request, const pb::Event& event) {
  if (event.time_ns() < request.since_ns() || event.severity() < request.at_least()) return false;
  if (request.until_ns() != 0 && event.time_ns() > request.until_ns()) return false;
  if (request.kinds_size() > 0) return std::ranges::find(request.kinds(), event.kind()) != request.kinds().end();
  const EventKindInfo* info = FindEventKind(event.kind());
  return request.chunks() || !info || !info->of_chunk || event.severity() >= pb::WARNING;
}

}  // namespace

void EventsOps::Register() { driver_.OnTask(pb::EVENTS, this, &EventsOps::Events); }

Task<void> EventsOps::Stop() {
  journal_.noted().WakeAll();
  co_return;
}

void EventsOps::Collect(const pb::EventsRequest& request, pb::EventsResponse* response) const {
  std::vector<Journal::EventPtr> events = journal_.After(request.after());
  std::erase_if(events, [&](const auto& event) { return !IsWanted(request, *event); });
  const size_t max = std::clamp<uint32_t>(request.max() ? request.max() : kMaxAnswered, 1, kMaxAnswered);
  size_t count = 0;
  for (size_t bytes = 0; count < std::min(events.size(), max) && bytes < kMaxAnsweredBytes; ++count)
    bytes += events[request.oldest() ? count : events.size() - 1 - count]->ByteSizeLong();
  const bool cut = request.oldest() && count < events.size();
  if (cut) events.resize(count);
  const size_t first = events.size() - count;
  for (size_t i = first; i < events.size(); ++i) *response->add_events() = *events[i];
  response->set_dropped_ns(journal_.dropped_ns());
  response->set_last(cut ? events.back()->number() : journal_.last());
}

Task<Result<TxnId>> EventsOps::Events(CallInfo info, const pb::EventsRequest& request, pb::EventsResponse& response) {
  const SteadyTime now = std::chrono::steady_clock::now();
  const SteadyTime until =
      std::min(info.deadline, now + std::min<Duration>(request.wait_ms() * 1ms, kLongestEventWait));
  Collect(request, &response);
  while (response.events().empty() && std::chrono::steady_clock::now() < until && !driver_.stopping()) {
    auto timer = env_.loop.RunAfter(until - std::chrono::steady_clock::now(), [this] { journal_.noted().WakeAll(); });
    co_await journal_.noted().Wait();
    Collect(request, &response);
  }
  co_return TxnId();
}

}  // namespace shoal::meta

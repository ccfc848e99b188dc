#include "metaserver/survey/events_ops.h"

#include <algorithm>

#include "common/base/test_cap.h"
#include "metaserver/events/journal.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {
namespace {

const uint32_t kMaxAnswered = TestCap<uint32_t>(20'000, 50);  // the most events in one reply
constexpr size_t kMaxAnsweredBytes = 3 << 20;                 // limits a reply's events, which must fit in one message
constexpr size_t kCopiedAtOnce = 2000;
constexpr Duration kLongestEventWait = 60s;

bool IsWanted(const pb::EventsRequest& request, const pb::Event& event) {
  if (event.time_ns() < request.since_ns() || event.severity() < request.at_least()) return false;
  if (request.until_ns() != 0 && event.time_ns() > request.until_ns()) return false;
  if (request.kinds_size() > 0) return std::ranges::find(request.kinds(), event.kind()) != request.kinds().end();
  if (request.chunks() || event.severity() >= pb::WARNING) return true;
  const EventKindInfo* info = FindEventKind(event.kind());
  return !info || !info->of_chunk;
}

}  // namespace

void EventsOps::Register() { driver_.OnTask(pb::EVENTS, this, &EventsOps::Events); }

Task<void> EventsOps::Stop() {
  journal_.noted().WakeAll();
  co_return;
}

Task<void> EventsOps::Collect(const pb::EventsRequest& request, uint64_t after, pb::EventsResponse* response) const {
  const uint64_t last = journal_.last();
  const size_t max = std::clamp<uint32_t>(request.max() ? request.max() : kMaxAnswered, 1, kMaxAnswered);
  const Journal::From from = request.oldest() ? Journal::From::kOldest : Journal::From::kNewest;
  size_t bytes = 0;
  bool cut = false;
  auto wanted = [&](const pb::Event& event) {
    if (!IsWanted(request, event)) return false;
    cut = bytes >= kMaxAnsweredBytes;
    bytes += event.ByteSizeLong();
    return !cut;
  };
  std::vector<Journal::EventPtr> events = co_await journal_.Select(after, from, max + 1, wanted);
  cut |= events.size() > max;
  if (events.size() > max) events.pop_back();
  if (!request.oldest()) std::ranges::reverse(events);
  for (size_t i = 0; i < events.size(); ++i) {
    *response->add_events() = *events[i];
    if ((i + 1) % kCopiedAtOnce == 0) co_await env_.loop.Yield();
  }
  response->set_dropped_ns(journal_.dropped_ns());
  response->set_last(cut && request.oldest() ? events.back()->number() : last);
}

Task<Result<TxnId>> EventsOps::Events(CallInfo info, const pb::EventsRequest& request, pb::EventsResponse& response) {
  const SteadyTime now = std::chrono::steady_clock::now();
  const SteadyTime until =
      std::min(info.deadline, now + std::min<Duration>(request.wait_ms() * 1ms, kLongestEventWait));
  co_await Collect(request, request.after(), &response);
  while (response.events().empty() && std::chrono::steady_clock::now() < until && !driver_.stopping()) {
    auto timer = env_.loop.RunAfter(until - std::chrono::steady_clock::now(), [this] { journal_.noted().WakeAll(); });
    if (journal_.last() == response.last()) co_await journal_.noted().Wait();
    co_await Collect(request, std::max(request.after(), response.last()), &response);
  }
  co_return TxnId();
}

}  // namespace shoal::meta

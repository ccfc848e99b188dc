#include "common/cluster/prober.h"

#include <algorithm>
#include <set>

#include "common/base/clock.h"
#include "common/cluster/unreached.h"

namespace shoal {
namespace {

constexpr Duration kProbeInterval = 1s, kProbeTimeout = 2s;
constexpr Duration kLongestProbeInterval = 5s;
constexpr size_t kProbeBytes = 16 << 10;  // larger than a jumbo frame, to detect links that lose large packets
constexpr size_t kBulkBytes = 256 << 10;
constexpr size_t kStreamBytes = 16 << 20, kStreamPiece = 128 << 10;
// The test for stalling transfers (ProbeStream) runs only if the link's last probe took less than this. On a slower
// link, a timeout would not prove a stall.
constexpr Duration kQuickProbe = 100ms;
// A probe that times out after transferring more than this (more than one ordinary packet) counts as slow, not failed.
constexpr size_t kProgressBytes = 2 << 10;
// The time between probes grows as this multiple of a probe's duration, to leave a slow link free for data.
constexpr int kRestFactor = 8;

uint32_t CeilMilliseconds(Duration time) {
  return static_cast<uint32_t>(std::chrono::ceil<std::chrono::milliseconds>(time).count());
}

// Returns the key of a target. It includes the uuid, because two servers may advertise one address, and then only one
// of them answers there.
std::string NameOfTarget(const pb::ProbeTarget& target) {
  return target.uuid().empty() ? target.address() : target.address() + " " + target.uuid();
}

}  // namespace

// Probes the link to one chunkserver, again and again. Shared by the Prober and the task that executes Run.
class Prober::Link {
 public:
  Link(EventLoop& loop, RpcContext& context, std::vector<Address> addresses)
      : loop_(loop), channel_(loop, context, std::move(addresses)), wake_(loop) {}

  static Task<void> Run(std::shared_ptr<Link> self) {
    while (!self->closed_) {
      const SteadyTime began = Now();
      co_await self->Probe();
      co_await self->ProbeBulk();
      co_await self->ProbeStream();
      const SteadyTime next = began + self->Interval();
      if (self->closed_ || Now() >= next) continue;
      const auto alarm = self->loop_.RunAfter(next - Now(), [link = self.get()] { link->wake_.WakeAll(); });
      co_await self->wake_.Wait();
    }
    co_await self->channel_.Stop();
  }

  void Close() {
    closed_ = true;
    channel_.Close();
    wake_.WakeAll();
  }

  void set_target(const pb::ProbeTarget& target) {
    if ((target.bulk() && !target_.bulk()) || target.stream() > target_.stream()) wake_.WakeAll();
    target_ = target;
  }

  bool has_report() const { return last_.began != SteadyTime{}; }

  pb::ProbeReport Report() const {
    pb::ProbeReport report;
    report.set_server(target_.server());
    report.set_failures(failures_ > 0 ? failures_ : stalls_);
    if (report.failures() > 0) {
      report.mutable_failure()->set_why(why_.text);
      report.mutable_failure()->set_reason(static_cast<uint32_t>(why_.reason));
    }
    report.set_age_ms(CeilMilliseconds(Now() - (failures_ >= kFailedProbes ? before_ : last_).began));
    report.set_time_ms(CeilMilliseconds(std::min(last_.took, before_.took)));
    report.set_bulk_ms(CeilMilliseconds(std::min(last_bulk_, bulk_before_)));
    report.set_round_trip_ms(CeilMilliseconds(round_trip_));
    return report;
  }

 private:
  struct Sample {
    SteadyTime began{};
    Duration took{0};
  };

  // Returns the time between probes. It is longer on a slow link, unless probes fail or the metaserver has asked for
  // large (bulk) probes to measure the link's speed.
  Duration Interval() const {
    if (failures_ > 0 || target_.bulk()) return kProbeInterval;
    return std::clamp(kRestFactor * std::min(last_.took, before_.took), kProbeInterval, kLongestProbeInterval);
  }

  Task<void> Probe() {
    const SteadyTime began = Now();
    const Result<Duration> took = co_await Exchange();
    before_ = std::exchange(last_, Sample{began, took.value_or(kProbeTimeout)});
    failures_ = took ? 0 : failures_ + 1;
    if (took) co_return;
    stalls_ = 0;
    why_ = WhyUnreached::Of(took.error());
    // Reconnect, as TCP's retransmission backoff would hide that the link has healed.
    if (channel_.current()) channel_.Disconnect(took.error());
  }

  // Has the target echo a small and a large message, and returns how long both took together.
  Task<Result<Duration>> Exchange() {
    CO_TRY_ASSIGN(const std::shared_ptr<Connection> connection, co_await channel_.Get(kProbeTimeout));
    const SteadyTime began = Now();
    CO_TRY(co_await Echo(connection, 0));
    round_trip_ = std::min<Duration>(round_trip_, Now() - began);
    const uint64_t sent_before = connection->sent().queued, received_before = connection->received_bytes();
    const Status echoed = co_await Echo(connection, kProbeBytes);
    const Duration took = Now() - began;
    if (echoed) co_return took;
    if (echoed.error().code != ErrorCode::kTimeout) co_return Fail(echoed.error());
    const Connection::Sent sent = connection->sent();
    const bool sending = sent.acknowledged > sent_before + kProgressBytes && sent.acknowledged < sent.queued;
    if (!sending && connection->received_bytes() <= received_before + kProgressBytes)
      co_return Fail(ErrorCode::kTimeout, "large packets are lost", ErrorReason::kLargePacketsLost);
    channel_.Disconnect(echoed.error());
    co_return took;
  }

  Task<void> ProbeBulk() {
    if (!target_.bulk()) last_bulk_ = bulk_before_ = Duration{0};
    const std::shared_ptr<Connection> connection = channel_.current();
    const SteadyTime began = Now();
    if (!target_.bulk() || !connection || began < next_bulk_) co_return;
    const Status echoed = co_await Echo(connection, kBulkBytes);
    if (!echoed) channel_.Disconnect(echoed.error());
    bulk_before_ = std::exchange(last_bulk_, Now() - began);
    next_bulk_ = Now() + kRestFactor * std::min(last_bulk_, bulk_before_);
  }

  // When the metaserver asks for it, echoes up to kStreamBytes to detect links on which long transfers stall. After a
  // stall the test is repeated until it passes, each time on a new connection.
  Task<void> ProbeStream() {
    const bool due = stalls_ > 0 || (target_.stream() != 0 && target_.stream() != streamed_);
    const std::shared_ptr<Connection> connection = channel_.current();
    if (!due || !connection) co_return;
    streamed_ = target_.stream();
    const SteadyTime end = Now() + (last_.took < kQuickProbe ? kProbeTimeout : Duration{0});
    Status echoed;
    for (size_t sent = 0; echoed && sent < kStreamBytes && Now() < end; sent += kStreamPiece)
      echoed = co_await Echo(connection, kStreamPiece);
    stalls_ = echoed ? 0 : stalls_ + 1;
    if (echoed) co_return;
    why_ = {"large transfers stall", ErrorReason::kTransfersStall};
    channel_.Disconnect(echoed.error());
  }

  Task<Status> Echo(std::shared_ptr<Connection> connection, size_t bytes) {
    pb::PingRequest request;
    request.set_echo(true);
    Payload payload;
    if (bytes > 0) payload.push_back(Buffer::Zeros(bytes));
    auto answer =
        co_await CallTyped<pb::PingResponse>(connection, pb::PING, request, std::move(payload), kProbeTimeout);
    if (!answer) {
      if (answer.error().code == ErrorCode::kTimeout) answer.error().reason = ErrorReason::kNoAnswer;
      co_return Fail(std::move(answer).error());
    }
    if (!target_.uuid().empty() && answer->message.server_uuid() != target_.uuid())
      co_return Fail(ErrorCode::kNotPermitted, "another server answers there");
    co_return Status();
  }

  EventLoop& loop_;
  Channel channel_;
  WaitList wake_;
  pb::ProbeTarget target_;
  bool closed_ = false;
  Sample last_, before_;
  // `failures_` counts consecutive failed probes, and `stalls_` consecutive long transfers (ProbeStream) that stalled.
  uint32_t failures_ = 0, stalls_ = 0;
  // The last ProbeTarget.stream that was acted on. The metaserver changes it to ask for another long-transfer test.
  uint32_t streamed_ = 0;
  WhyUnreached why_;
  Duration round_trip_ = kProbeTimeout;
  Duration last_bulk_{0}, bulk_before_{0};
  SteadyTime next_bulk_{};
};

void Prober::Add(const pb::ProbeTarget& target) {
  if (const auto known = links_.find(NameOfTarget(target)); known != links_.end())
    return known->second->set_target(target);
  Result<std::vector<Address>> addresses = Address::ParseAll(target.address(), kChunkPort);
  if (stopped_ || !addresses) return;
  const auto link = std::make_shared<Link>(loop_, context_, std::move(*addresses));
  link->set_target(target);
  links_.emplace(NameOfTarget(target), link);
  tasks_.Spawn(Link::Run(link));
}

void Prober::Remove(const std::string& address) {
  if (const auto removed = links_.extract(address)) removed.mapped()->Close();
}

void Prober::SetTargets(const Targets& targets) {
  std::set<std::string> names;
  for (const pb::ProbeTarget& target : targets) names.insert(NameOfTarget(target));
  for (auto next = links_.begin(); next != links_.end();) {
    const std::string name = (next++)->first;
    if (!names.contains(name)) Remove(name);
  }
  for (const pb::ProbeTarget& target : targets) Add(target);
}

std::map<std::string, pb::ProbeReport> Prober::Reports() const {
  std::map<std::string, pb::ProbeReport> reports;
  for (const auto& [address, link] : links_) {
    if (link->has_report()) reports.emplace(address, link->Report());
  }
  return reports;
}

Task<void> Prober::Stop() {
  stopped_ = true;
  SetTargets(Targets());
  co_await tasks_.Join();
}

}  // namespace shoal

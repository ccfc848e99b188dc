#include "metaserver/control/probe_watch.h"

#include <algorithm>

#include "common/report/impairment.h"
#include "metaserver/events/journal.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/scheduler/scheduler.h"

namespace shoal::meta {
namespace {

constexpr Duration kJudgeEvery = 200ms;
// The pause between two evaluations of the probe results (Judge) is this long per server, since each evaluation
// examines every link. It stays between kJudgeEvery and kHeartbeatInterval.
constexpr Duration kRestPerServer = 1ms;
// How much later than the heartbeat interval a chunkserver's heartbeat may come. Beyond kLateHeartbeat, probes from and
// to that server are ignored. Beyond kHeartbeatGap, the server is assumed to have been paused.
constexpr Duration kLateHeartbeat = 1s, kHeartbeatGap = 2s;
constexpr Duration kProbedWhileSilent = 30s;
constexpr Duration kSlowDiskFor = 5s;
constexpr Duration kStreamAskedFor = 5s, kStreamEvery = 20s;
constexpr size_t kFixedTargets = 4, kMostTargets = 8;
// How long a server probes one rotating target before it moves on to the next; long enough for two probes to fail.
constexpr Duration kRotateTarget = 8s;
// Of the chunkservers whose heartbeats are overdue, the metaserver itself probes at most this many. When it is
// overloaded, all heartbeats seem overdue.
constexpr size_t kMostSilentTargets = 16;
// The most servers that the metaserver starts probing at once. Each needs a connection, and a thousand may register
// together.
constexpr size_t kMostNewTargets = 64;
constexpr uint64_t kGoldenRatio = 0x9e3779b97f4a7c15;  // multiplier that hashes server ids evenly

Impairment FailureIn(const pb::ProbeReport& report) {
  if (report.failures() == 0) return Impairment::kNone;
  const auto reason = static_cast<ErrorReason>(report.failure().reason());
  if (reason == ErrorReason::kTransfersStall) return Impairment::kTransfersStall;
  return reason == ErrorReason::kLargePacketsLost ? Impairment::kLargePacketsLost : Impairment::kUnreachable;
}

}  // namespace

ProbeWatch::ProbeWatch(const ChunkContext& context, RpcContext& rpc)
    : ChunkContext(context), prober_(background_.loop(), rpc) {}

void ProbeWatch::Registered(ServerId server, const pb::RegisterRequest& request, bool restarted) {
  if (const auto known = watched_.find(server); restarted && known != watched_.end()) {
    known->second.probation.Waive();
    if (known->second.facts.before == Impairment::kSlowDisk) watched_.erase(known);
  }
  // Don't watch a chunkserver that names no machine, like the tests' scripted ones, which answer no probes.
  if (request.machine().empty()) return;
  Watched& watched = watched_[server];
  watched.reports.clear();
  if (restarted) watched.crashes.Restarted(request.crashed(), watched.heard, BootNow());
  watched.heard = watched.steady_since = watched.awake_since = BootNow();
  ServerEntry& entry = *servers_.registry().Find(server);
  entry.confirmed = false;
  if (watched.crashes.Holds(BootNow())) watched.probation.Update({Impairment::kCrashLoop}, BootNow());
  entry.impairment = watched.probation.impairment();
  if (!background_.stopping() && !std::exchange(running_, true)) background_.Spawn(Run());
}

void ProbeWatch::Heartbeat(const pb::HeartbeatRequest& request, pb::HeartbeatResponse* response) {
  const auto found = watched_.find(ServerId(request.server()));
  if (found == watched_.end()) return;
  Watched& watched = found->second;
  const BootTime now = BootNow();
  const BootTime before = std::exchange(watched.heard, now);
  if (now - before > options_.heartbeat_interval + kHeartbeatGap) {
    if (std::exchange(watched.steady_since, now) != before) watched.awake_since = now;
  }
  watched.reports.assign(request.probes().begin(), request.probes().end());
  HearDisks(request, &watched);
  for (const ServerId target : watched.targets) AddTarget(target, response->mutable_probe_targets());
  response->set_probe_disks(probe_disks_);
  servers_.FillLeftOut(response->mutable_left_out());
}

void ProbeWatch::HearDisks(const pb::HeartbeatRequest& request, Watched* watched) const {
  // Don't judge disk speed if the operator has raised or disabled the disk timeout, and so expects disks to pause.
  static const Duration kDefaultTimeout = MetaServerOptions().disk_timeout;
  if (options_.disk_timeout == Duration{0} || options_.disk_timeout > kDefaultTimeout) return;
  auto time_of = [](uint64_t ms) -> Duration { return static_cast<int64_t>(std::min<uint64_t>(ms, UINT32_MAX)) * 1ms; };
  Duration probe{0}, stalled{0};
  for (const pb::DiskReport& disk : request.disks()) {
    if (disk.failed()) continue;
    probe = std::max(probe, time_of(disk.probe_ms()));
    stalled = std::max(stalled, time_of(disk.stalled_ms()));
  }
  // Count a disk as slow only from the last gap in the server's heartbeats on. Requests that were slow because the
  // whole process was paused say nothing about the disk.
  const BootTime now = watched->heard;
  watched->disk_slow_since = probe < kSlowProbe ? now : std::max(watched->disk_slow_since, watched->steady_since);
  watched->facts.disk_time = std::max(probe, stalled);
  watched->facts.disk_is_loaded = probe >= kBusyProbe;
  watched->facts.disk_stays_slow =
      now - watched->disk_slow_since >= kSlowDiskFor || std::min(stalled, now - watched->steady_since) >= kStalledDisk;
}

bool ProbeWatch::LosesLargePackets(ServerId server) const {
  return std::ranges::any_of(own_.reports, [server](const pb::ProbeReport& report) {
    return report.server() == server.value && report.failures() >= kFailedProbes &&
           FailureIn(report) == Impairment::kLargePacketsLost;
  });
}

Task<void> ProbeWatch::Run() {
  BootTime next{0};
  while (!background_.stopping()) {
    if (BootNow() >= next) {
      Judge();
      next = BootNow() + std::clamp(std::ssize(watched_) * kRestPerServer, kJudgeEvery, kHeartbeatInterval);
    }
    co_await background_.WaitForChange();
  }
  co_await prober_.Stop();
}

void ProbeWatch::LookUpServers() {
  const BootTime now = BootNow();
  for (auto& [id, watched] : watched_) {
    const ServerEntry* entry = watched.entry = servers_.registry().Find(id);
    watched.steady = entry && entry->connection && !entry->connection->closed() &&
                     now - watched.heard <= options_.heartbeat_interval + kLateHeartbeat;
    watched.reached_by = 0;
  }
  std::erase_if(watched_, [](const auto& one) { return !one.second.entry; });
}

void ProbeWatch::AddLinks(ServerId from, const Observer& observer, std::vector<LinkFacts>* links) {
  for (const pb::ProbeReport& report : observer.reports) {
    const ServerId to(report.server());
    const auto found = watched_.find(to);
    if (to == from || found == watched_.end() || !found->second.steady) continue;
    Watched& target = found->second;
    LinkFacts link{
        from, to, FailureIn(report), report.time_ms() * 1ms, report.bulk_ms() * 1ms, report.round_trip_ms() * 1ms};
    // Ignore a probe from before either server's last pause (a gap in its heartbeats), since the pause explains its
    // result. The exception is a loss of large packets: a pause doesn't cause that, and it can itself block heartbeats.
    const bool current = link.failure == Impairment::kLargePacketsLost ||
                         observer.heard - report.age_ms() * 1ms >= std::max(observer.awake_since, target.awake_since);
    const bool failed_once = report.failures() > 0 && report.failures() < kFailedProbes;
    if (!current || (failed_once && link.time < kSlowProbe)) continue;
    // A single failure after a slow probe means that the link is congested, not broken.
    if (failed_once) link.failure = Impairment::kNone;
    target.reached_by += from != kMetaserverProbe && link.failure == Impairment::kNone;
    links->push_back(link);
  }
}

void ProbeWatch::Judge() {
  LookUpServers();
  own_.heard = BootNow();
  own_.reports.clear();
  for (auto& [address, report] : prober_.Reports()) own_.reports.push_back(std::move(report));
  std::vector<LinkFacts> links;
  links.reserve(watched_.size() * (kFixedTargets + 1) + own_.reports.size());
  AddLinks(kMetaserverProbe, own_, &links);
  for (const auto& [id, watched] : watched_) {
    if (watched.steady) AddLinks(id, watched, &links);
  }
  AssignTargets(links);
  std::map<ServerId, ServerFacts> facts;
  for (const auto& [id, watched] : watched_) {
    if (watched.steady) facts.emplace(id, watched.facts).first->second.storage_class = watched.entry->storage_class;
  }
  std::map<ServerId, ServerVerdict> verdicts = JudgeServers(facts, links);
  for (auto& [id, watched] : watched_) Apply(watched, verdicts[id]);
  servers_.SetAnyImpaired(std::ranges::any_of(servers_.registry().all(), [](const auto& one) {
    return one.second.suspended || one.second.impairment != Impairment::kNone;
  }));
  probe_disks_ = std::ranges::any_of(facts, [](const auto& one) { return one.second.disk_time >= kSlowProbe; });
  NoteBrokenLinks(links);
}

void ProbeWatch::Apply(Watched& watched, ServerVerdict verdict) {
  ServerEntry& entry = *watched.entry;
  const ServerId server = entry.id;
  watched.needs_bulk = verdict.needs_bulk;
  if (watched.crashes.Holds(BootNow())) verdict.impairment = Impairment::kCrashLoop;
  // A slow or failed transfer (`late_at`) triggers a long test transfer to the server, at most once per kStreamEvery.
  // While a server misses heartbeats, slow transfers say nothing about its link. So clear `late_at` and the time of the
  // last test, which keeps the test available for a real link fault.
  if (!watched.steady) entry.late_at = watched.stream_asked = {};
  const bool may_stream = watched.stream_asked == BootTime{0} || BootNow() > watched.stream_asked + kStreamEvery;
  if (entry.late_at > watched.stream_asked && may_stream) {
    ++watched.stream;
    watched.stream_asked = BootNow();
  }
  watched.probation.Update(verdict, BootNow());
  entry.confirmed = verdict.confirmed && !entry.want_inventory && !entry.inventory_open;
  entry.probation_end = watched.probation.end();
  entry.impairment = watched.probation.impairment();
  const bool impaired = entry.impairment != Impairment::kNone;
  if (impaired == (std::exchange(watched.facts.before, entry.impairment) != Impairment::kNone)) return;
  journal_.Note({.kind = impaired ? EventKind::kServerImpaired : EventKind::kServerHealed,
                 .text = fmt::format("chunkserver {} ({}) {}", server.value, entry.name,
                                     impaired ? ImpairmentText(entry.impairment) : "works again"),
                 .server = server});
  if (impaired) return;
  entry.needed_until = {};
  scheduler_.repairs().EndAllPauses();
}

void ProbeWatch::NoteBrokenLinks(std::span<const LinkFacts> links) {
  std::map<ServerId, Reach::Servers> broken;
  for (const LinkFacts& link : links) {
    if (link.failure == Impairment::kNone || link.from == kMetaserverProbe) continue;
    const std::vector<pb::ProbeReport>& reports = watched_.at(link.from).reports;
    const auto report = std::ranges::find(reports, link.to.value, &pb::ProbeReport::server);
    broken[link.from][link.to].why = WhyUnreached::Of(report->failure());
  }
  if (servers_.reach().SetProbed(std::move(broken))) scheduler_.repairs().EndAllPauses();
}

// Chooses which servers each chunkserver probes over the network: the next few in a ring of all servers, one of the
// others in rotation, and those that its probes currently fail to reach, unless they are already flagged as unusable.
void ProbeWatch::AssignTargets(std::span<const LinkFacts> links) {
  const BootTime now = BootNow();
  std::vector<Watched*> ring;
  for (auto& [id, watched] : watched_) {
    watched.targets.clear();
    watched.facts.has_peers = false;
    if (!watched.entry->ended && now - watched.heard < kProbedWhileSilent) ring.push_back(&watched);
  }
  // Order the ring by a hash of the id. Servers with adjacent ids often share a rack, and would report each other as
  // reachable while the rack's uplink is broken.
  std::ranges::sort(ring, {}, [](const Watched* one) { return one->entry->id.value * kGoldenRatio; });
  auto assign = [](Watched* from, Watched* to) {
    const ServerEntry &a = *from->entry, &b = *to->entry;
    const bool hidden = (a.loopback || b.loopback) && a.machine != b.machine;
    if (hidden || from->targets.size() >= kMostTargets) return;
    if (std::ranges::count(from->targets, b.id) == 0) from->targets.push_back(b.id);
    to->facts.has_peers |= from->steady && a.impairment == Impairment::kNone;
  };
  const size_t n = ring.size(), turn = static_cast<size_t>(now / kRotateTarget);
  for (size_t i = 0; i < n; ++i) {
    for (size_t step = 1; step <= kFixedTargets && step < n; ++step) assign(ring[i], ring[(i + step) % n]);
    if (n > kFixedTargets + 1) assign(ring[i], ring[(i + kFixedTargets + 1 + turn % (n - kFixedTargets - 1)) % n]);
  }
  for (const LinkFacts& link : links) {
    if (link.failure != Impairment::kNone && link.from != kMetaserverProbe && !servers_.IsImpaired(link.to.value))
      assign(&watched_.at(link.from), &watched_.at(link.to));
  }
  AssignOwnTargets(ring);
}

void ProbeWatch::AssignOwnTargets(std::span<Watched* const> ring) {
  Prober::Targets targets;
  size_t silent = 0, added = 0;
  for (Watched* watched : ring) {
    const bool wanted = watched->steady ? watched->reached_by < kFixedTargets : ++silent <= kMostSilentTargets;
    watched->own_target = wanted && (watched->own_target || ++added <= kMostNewTargets);
    if (watched->own_target) AddTarget(watched->entry->id, &targets);
  }
  prober_.SetTargets(targets);
}

void ProbeWatch::AddTarget(ServerId server, Prober::Targets* targets) const {
  const ServerEntry* entry = servers_.registry().Find(server);
  const auto watched = watched_.find(server);
  if (!entry || watched == watched_.end()) return;
  pb::ProbeTarget* target = targets->Add();
  target->set_server(server.value);
  target->set_address(entry->address);
  target->set_uuid(entry->uuid);
  target->set_bulk(watched->second.needs_bulk);
  if (BootNow() < watched->second.stream_asked + kStreamAskedFor || entry->impairment == Impairment::kTransfersStall)
    target->set_stream(watched->second.stream);
}

}  // namespace shoal::meta

#include "metaserver/registry/impairment.h"

#include <algorithm>
#include <unordered_map>
#include <vector>

namespace shoal::meta {
namespace {

constexpr size_t kWitnesses = 2, kUsualNeighbours = 12;
// To count as slow, a link must be kSlowerLink times slower than the others, and a disk kSlowerDisk times.
constexpr int kSlowerLink = 20, kSlowerDisk = 4;
// A server that is impaired for slowness has healed only when its probes take less than this. The limit is below
// kSlowProbe because an impaired server gets no load, which makes its probes faster.
constexpr Duration kHealedProbe = 250ms;
// A probe hints at a slow link if it takes this much longer than kRoundTripsOfProbe network round trips. Several such
// probes can trigger a measurement with more data (NeedsBulk).
constexpr Duration kLaggingProbe = 20ms;
constexpr int kRoundTripsOfProbe = 4;
constexpr size_t kFastBesideTwoSlow = 3;
// Only about one in this many servers of a storage class (but two in a small class) may be marked as impaired for a
// slow disk, because in a large cluster some disk is always busy.
constexpr size_t kServersPerBusyDisk = 10;

constexpr Duration kFirstProbation = 5s, kLongestProbation = 5min, kRelapseWithin = 10min;
constexpr int kProbationGrowth = 4;

constexpr size_t kCrashesInLoop = 5;
constexpr Duration kBriefRun = 2min, kLeastSteadyRun = 10s;

// Computes the verdicts for one call of JudgeServers.
class ServerJudge {
 public:
  ServerJudge(const std::map<ServerId, ServerFacts>& servers, std::span<const LinkFacts> links)
      : servers_(servers), links_(links) {
    neighbours_.reserve(servers.size() + 1);
    for (const auto& [id, facts] : servers) neighbours_[id].reserve(kUsualNeighbours);
    for (const LinkFacts& link : links) {
      PairOf(link.to, link.from).inbound = &link;
      PairOf(link.from, link.to).outbound = &link;
    }
  }

  ServerVerdict Judge(ServerId server) const {
    ServerVerdict verdict{JudgeLinks(server), IsConfirmed(server), NeedsBulk(server)};
    if (verdict.impairment == Impairment::kNone && HasSlowDisk(server)) verdict.impairment = Impairment::kSlowDisk;
    return verdict;
  }

 private:
  // The two directions of the link between a server and one peer. A direction that is not probed is null.
  struct Pair {
    const LinkFacts *inbound = nullptr, *outbound = nullptr;
  };
  using Neighbour = std::pair<ServerId, Pair>;

  Pair& PairOf(ServerId server, ServerId other) {
    std::vector<Neighbour>& all = neighbours_[server];
    const auto found = std::ranges::find(all, other, &Neighbour::first);
    return (found == all.end() ? all.emplace_back(other, Pair()) : *found).second;
  }

  static bool Fails(const LinkFacts* link) { return link && link->failure != Impairment::kNone; }
  static Duration TimeOf(const LinkFacts* link) { return link ? std::max(link->time, link->bulk_time) : Duration{0}; }
  static Duration TimeOf(const Pair& pair) { return std::max(TimeOf(pair.inbound), TimeOf(pair.outbound)); }

  static Impairment FaultOf(const Pair& pair, Duration slow) {
    if (Fails(pair.inbound)) return pair.inbound->failure;
    if (Fails(pair.outbound))
      return pair.outbound->failure == Impairment::kUnreachable ? Impairment::kNoOutbound : pair.outbound->failure;
    return TimeOf(pair) >= slow ? Impairment::kSlowLink : Impairment::kNone;
  }

  size_t CountGood(ServerId server, Duration slow) const {
    return static_cast<size_t>(std::ranges::count_if(neighbours_.at(server), [slow](const auto& other) {
      return FaultOf(other.second, slow) == Impairment::kNone;
    }));
  }

  // Returns the median probe time of the working links that don't involve server `without`, or kSlowProbe if there are
  // none.
  Duration UsualTime(ServerId without) const {
    if (times_.empty()) {
      for (const LinkFacts& link : links_) {
        if (!Fails(&link)) times_.push_back(link.time);
      }
      std::ranges::sort(times_);
    }
    std::vector<Duration> own;
    for (const auto& [other, pair] : neighbours_.at(without)) {
      for (const LinkFacts* link : {pair.inbound, pair.outbound}) {
        if (link && !Fails(link)) own.push_back(link->time);
      }
    }
    if (times_.size() <= own.size()) return kSlowProbe;
    std::ranges::sort(own);
    size_t median = (times_.size() - own.size()) / 2;
    for (const Duration time : own) median += time <= times_[median];
    return times_[median];
  }

  Impairment JudgeLinks(ServerId server) const {
    const Duration slow = servers_.at(server).before == Impairment::kSlowLink ? kHealedProbe : kSlowProbe;
    const size_t good = CountGood(server, slow);
    if (2 * good >= neighbours_.at(server).size()) return Impairment::kNone;
    const Duration far_slower = kSlowerLink * UsualTime(server);
    std::vector<Impairment> faults;
    for (const auto& [other, pair] : neighbours_.at(server)) {
      const Impairment fault = FaultOf(pair, std::max(slow, far_slower));
      if (fault != Impairment::kNone && CountGood(other, slow) > good) faults.push_back(fault);
    }
    if (faults.size() < kWitnesses || faults.size() <= good) return Impairment::kNone;
    // A slow link also makes some probes fail, whereas a broken link yields no slow probes. So if any probe was slow,
    // report a slow link.
    return std::ranges::count(faults, Impairment::kSlowLink) > 0 ? Impairment::kSlowLink : std::ranges::min(faults);
  }

  bool IsConfirmed(ServerId server) const {
    size_t reached = 0, failed = 0;
    bool by_peer = false;
    for (const auto& [other, pair] : neighbours_.at(server)) {
      const bool peer = other != kMetaserverProbe;
      if (Fails(pair.inbound)) {
        failed += !peer || servers_.at(other).before == Impairment::kNone;
      } else if (pair.inbound) {
        ++reached;
        by_peer |= peer;
      }
    }
    return reached > failed && (by_peer || !servers_.at(server).has_peers);
  }

  bool NeedsBulk(ServerId server) const {
    if (servers_.at(server).before == Impairment::kSlowLink) return true;
    std::vector<Duration> lagging;
    for (const auto& [other, pair] : neighbours_.at(server)) {
      const LinkFacts* link = pair.inbound;
      if (link && !Fails(link) && link->time >= kLaggingProbe + kRoundTripsOfProbe * link->round_trip)
        lagging.push_back(link->time);
    }
    return lagging.size() >= kWitnesses && std::ranges::min(lagging) >= kSlowerLink * UsualTime(server);
  }

  bool HasSlowDisk(ServerId server) const {
    const ServerFacts& own = servers_.at(server);
    const bool still_slow = own.before == Impairment::kSlowDisk && own.disk_time >= kHealedProbe;
    if (!own.disk_stays_slow && !still_slow) return false;
    size_t others = 0, as_slow = 0, left_out = 0;
    for (const auto& [id, other] : servers_) {
      if (other.storage_class != own.storage_class) continue;
      left_out += id != server && other.before == Impairment::kSlowDisk;
      if (id == server || other.before != Impairment::kNone) continue;
      ++others;
      as_slow += other.disk_is_loaded || kSlowerDisk * other.disk_time > own.disk_time;
    }
    // Several slow disks suggest load rather than a fault, since a write keeps all its replicas' servers busy. So blame
    // this server only if no other is loaded or nearly as slow, or if just one is and at least three are fast.
    const bool stands_out = as_slow == 0 ? others > 0 : as_slow == 1 && others > kFastBesideTwoSlow;
    return stands_out && left_out <= std::max<size_t>(others / kServersPerBusyDisk, 1);
  }

  const std::map<ServerId, ServerFacts>& servers_;
  const std::span<const LinkFacts> links_;
  std::unordered_map<ServerId, std::vector<Neighbour>> neighbours_;
  mutable std::vector<Duration> times_;  // the sorted probe times of all working links; filled on first use
};

}  // namespace

std::map<ServerId, ServerVerdict> JudgeServers(const std::map<ServerId, ServerFacts>& servers,
                                               std::span<const LinkFacts> links) {
  const ServerJudge judge(servers, links);
  std::map<ServerId, ServerVerdict> verdicts;
  for (const auto& [id, facts] : servers) verdicts.emplace_hint(verdicts.end(), id, judge.Judge(id));
  return verdicts;
}

bool ShallSuspend(const SuspensionFacts& facts) {
  if (!facts.enough_others) return false;
  if (facts.disk_hangs) return !facts.needed || !facts.other_awaited;
  return facts.impaired && !facts.needed;
}

void CrashLoop::Restarted(bool crashed, BootTime ended, BootTime now) {
  if (crashed && returned_ != BootTime{0} && ended - returned_ <= kBriefRun) runs_.push_back(ended - returned_);
  else *this = {};
  if (crashed) returned_ = now;
  if (runs_.size() + 1 < kCrashesInLoop) return;
  until_ = now + std::max(kLeastSteadyRun, 2 * std::ranges::max(runs_));
  runs_.pop_front();
}

void Probation::Update(const ServerVerdict& verdict, BootTime now) {
  if (verdict.impairment != Impairment::kNone) {
    if (impairment_ == Impairment::kNone) {
      const bool relapse = length_ > Duration{0} && now - taken_back_ < kRelapseWithin;
      length_ = relapse ? std::min(kProbationGrowth * length_, kLongestProbation) : kFirstProbation;
    }
    impairment_ = verdict.impairment;
    end_ = {};
    return;
  }
  if (impairment_ == Impairment::kNone || !verdict.confirmed) return;
  if (end_ == BootTime{0}) {
    end_ = now + length_;
  } else if (now >= end_) {
    impairment_ = Impairment::kNone;
    end_ = {};
    taken_back_ = now;
  }
}

}  // namespace shoal::meta

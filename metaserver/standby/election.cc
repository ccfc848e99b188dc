// Protocol: the election of the next primary.
#include "metaserver/standby/protocol.h"

namespace shoal::meta::standby {

// Called at each tick of a metaserver that is neither primary nor trying to be. Once the primary has been silent too
// long, reads from etcd the record of who is primary, to prepare a takeover. If this metaserver may have lost log
// entries, it also asks the others where their logs end.
void Protocol::Elect() {
  const bool waited = now_ - waits_from_ >= ElectionTimeout();
  const bool awaits_eviction = damaged_ && (record_.term != term_ || record_.in_sync.contains(self_));
  if ((waited || awaits_eviction) && now_ - asked_ >= settings_.etcd_timeout) {
    asked_ = now_;
    actions_.push_back(ReadRecord{});  // TakeOver runs when etcd answers; nobody can take over without etcd
  }
  if (!in_doubt_ || now_ - questioned_ < settings_.beat) return;
  questioned_ = now_;
  for (Member member : members_) {
    if (member != self_) Tell(member, Standing{.asks = true, .in_doubt = waited, .end = log_.end()});
  }
}

// Returns how long to wait for a silent primary before trying to take over.
BootTime Protocol::ElectionTimeout() const {
  // Don't wait if etcd's record is still unknown, or if no other member is in sync and so could be the primary.
  if (record_.revision == 0 || record_.in_sync == std::set{self_}) return {};
  BootTime timeout = On(Rule::kSilence) ? settings_.silence : 2 * settings_.beat;
  for (Member member : record_.in_sync) {
    if (member < self_ && member != record_.primary) timeout += settings_.stagger;
  }
  return reluctant_ || damaged_ ? timeout + 2 * settings_.stagger : timeout;
}

void Protocol::TakeOver() {
  if (record_.term != term_ || kept_term_ < term_ || copying_ || leaves_ || DiskHangs()) return;
  if (!record_.in_sync.contains(self_) && On(Rule::kOnlyInSync)) return;
  if (now_ - waits_from_ < ElectionTimeout() || !DoubtAllows()) return;
  const Member primary = Newest();
  if (primary == 0) return;
  Record next = record_;
  next.term = term_ + 1;
  next.primary = primary;
  if (primary != self_) {
    // Make the appointed member the only one in sync. It then takes over as soon as it reads the record.
    next.in_sync.clear();
  } else {
    if (record_.primary != self_) next.in_sync.erase(record_.primary);
    next.floor = std::max(next.floor, std::min(told_durable_, committed_));
  }
  next.in_sync.insert(primary);
  Propose(std::move(next));
}

BootTime Protocol::SilenceOf(Member member) const {
  const auto found = said_.find(member);
  return now_ - (found == said_.end() ? started_ : found->second.at);
}

bool Protocol::DoubtAllows() const {
  if (!in_doubt_ || !On(Rule::kDoubt)) return true;
  for (Member member : record_.in_sync) {
    if (member == self_) continue;
    const auto found = said_.find(member);
    const BootTime silent = SilenceOf(member);
    // Don't let a member that has been silent too long block the takeover, unless this member knows that its own log
    // has lost acknowledged entries.
    if (silent > settings_.timeout && !(gone_back() && On(Rule::kFloor))) continue;
    if (found == said_.end() || silent > 3 * settings_.beat || !found->second.standing.in_doubt) return false;
    const Position end = found->second.standing.end;
    if (end > log_.end() || (end == log_.end() && member < self_)) return false;
  }
  return true;
}

// Returns the member that should become primary. That is this member, unless it may have lost log entries; then it is
// the one with the longest log among this member and the out-of-sync members. Returns 0 if their answers are still
// awaited, or if even the longest log ends before record_.floor, which all in-sync members had synced.
Member Protocol::Newest() const {
  if (!in_doubt_) return self_;
  Member newest = self_;
  Position longest = log_.end();
  for (Member member : members_) {
    if (member == self_ || record_.in_sync.contains(member) || !On(Rule::kNewest)) continue;
    const BootTime silent = SilenceOf(member);
    if (silent > settings_.silence) continue;
    const auto found = said_.find(member);
    if (found == said_.end() || silent > 3 * settings_.beat) return 0;
    if (found->second.standing.end <= longest) continue;
    newest = member;
    longest = found->second.standing.end;
  }
  return longest < record_.floor && On(Rule::kFloor) ? 0 : newest;
}

void Protocol::OnStanding(Member from, const Standing& standing) {
  said_[from] = {standing, now_};
  if (!standing.asks) return;
  const bool follows = now_ - heard_ < settings_.silence;  // this member has recently heard from a primary
  Tell(from, Standing{.in_doubt = in_doubt_ && !follows, .end = log_.end()});
}

}  // namespace shoal::meta::standby

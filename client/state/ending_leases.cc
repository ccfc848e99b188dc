#include "client/state/ending_leases.h"

#include <algorithm>

#include "common/base/result.h"

namespace shoal::client {

bool EndingLeases::Apply(Entry& entry, LeaseEvent event) {
  const std::optional<LeaseState> next = Next(entry.state, event);
  CHECK(next.has_value());
  entry.state = *next;
  if (event == LeaseEvent::kVoid) entry.lost = LeaseMode::kNone;
  if (event == LeaseEvent::kAnswer) entry.recalled = LeaseMode::kNone;
  if (event == LeaseEvent::kAnswer && entry.lost != LeaseMode::kNone) return Apply(entry, LeaseEvent::kSilence);
  return !Permits(entry.state, LeaseUse::kClaim);
}

std::vector<std::pair<InodeId, LeaseMode>> EndingLeases::Claims() const {
  std::vector<std::pair<InodeId, LeaseMode>> claims;
  for (const auto& [inode, entry] : entries_) {
    const LeaseMode mode = std::max(entry.recalled, entry.lost);
    if (mode != LeaseMode::kNone) claims.emplace_back(inode, mode);
  }
  return claims;
}

void EndingLeases::Recall(InodeId inode, LeaseMode held, bool outdated) {
  Entry& entry = entries_[inode];
  Apply(entry, LeaseEvent::kRecall);
  entry.recalled = held;
  if (entry.lost != LeaseMode::kExclusive) return;
  entry.recalled = LeaseMode::kExclusive;
  entry.lost = outdated ? LeaseMode::kShared : LeaseMode::kNone;
}

void EndingLeases::RecallOutdated(InodeId inode) {
  Entry& entry = entries_.at(inode);
  entry.recalled = std::max(entry.recalled, LeaseMode::kShared);
  Dropped(inode);
}

void EndingLeases::Advance(InodeId inode, LeaseEvent event) {
  if (Apply(entries_[inode], event)) entries_.erase(inode);
}

void EndingLeases::Lose(InodeId inode, LeaseMode mode) {
  Entry& entry = entries_[inode];
  Apply(entry, LeaseEvent::kSilence);
  entry.lost = std::max(entry.lost, mode);
}

void EndingLeases::Dropped(InodeId inode) {
  const auto found = entries_.find(inode);
  if (found != entries_.end() && found->second.lost == LeaseMode::kShared) Advance(inode, LeaseEvent::kVoid);
}

void EndingLeases::VoidLost() {
  for (auto at = entries_.begin(); at != entries_.end();)
    at = Apply(at->second, LeaseEvent::kVoid) ? entries_.erase(at) : std::next(at);
}

}  // namespace shoal::client

#include "metaserver/sessions/lease_table.h"

#include <algorithm>
#include <utility>

#include "common/base/test_cap.h"

namespace shoal::meta {
namespace {

const size_t kHoldersWithoutIndex = TestCap<size_t>(16);
const std::vector<LeaseHolder> kNoHolders;

}  // namespace

size_t LeaseTable::PlaceOf(SessionId session, const OfInode& entry) const {
  steps_ += entry.index ? 1 : entry.holders.size();
  if (!entry.index)
    return static_cast<size_t>(std::ranges::find(entry.holders, session, &LeaseHolder::session) -
                               entry.holders.begin());
  const auto found = entry.index->places.find(session);
  return found == entry.index->places.end() ? entry.holders.size() : found->second;
}

// Adds the session to the inode's holders, with mode kNone for now.
void LeaseTable::Append(OfInode& entry, SessionId session) {
  if (!entry.index && entry.holders.size() >= kHoldersWithoutIndex) {
    entry.index = std::make_unique<Index>();
    for (size_t place = 0; place < entry.holders.size(); ++place) {
      entry.index->places[entry.holders[place].session] = place;
      entry.index->exclusive += entry.holders[place].mode == LeaseMode::kExclusive;
    }
  }
  if (entry.index) entry.index->places[session] = entry.holders.size();
  entry.holders.push_back({session, LeaseMode::kNone});
  ++sessions_[session].count;
}

void LeaseTable::SetMode(InodeId inode, OfInode& entry, size_t place, LeaseMode mode) {
  LeaseHolder& holder = entry.holders[place];
  const bool exclusive = mode == LeaseMode::kExclusive;
  if ((std::exchange(holder.mode, mode) == LeaseMode::kExclusive) == exclusive) return;
  if (entry.index) exclusive ? ++entry.index->exclusive : --entry.index->exclusive;
  const auto session = sessions_.find(holder.session);
  if (session == sessions_.end()) return;
  if (exclusive) session->second.exclusive.insert(inode);
  else session->second.exclusive.erase(inode);
}

// Removes the holder at `place`, by moving the last holder there.
void LeaseTable::Remove(InodeId inode, OfInode& entry, size_t place) {
  SetMode(inode, entry, place, LeaseMode::kNone);
  const SessionId id = entry.holders[place].session;
  entry.holders[place] = entry.holders.back();
  if (entry.index) {
    entry.index->places[entry.holders[place].session] = place;
    entry.index->places.erase(id);
  }
  entry.holders.pop_back();
  const auto session = sessions_.find(id);
  if (session != sessions_.end() && --session->second.count == 0) sessions_.erase(session);
}

void LeaseTable::RemoveEnded(InodeId inode, OfInode& entry) {
  steps_ += entry.holders.size();
  for (size_t place = entry.holders.size(); place-- > 0;) {
    if (!sessions_.contains(entry.holders[place].session)) Remove(inode, entry, place);
  }
}

const std::vector<LeaseHolder>& LeaseTable::Holders(InodeId inode) {
  const auto it = inodes_.find(inode);
  if (it == inodes_.end()) return kNoHolders;
  RemoveEnded(inode, it->second);
  if (!it->second.holders.empty()) return it->second.holders;
  inodes_.erase(it);
  return kNoHolders;
}

const std::vector<LeaseHolder>& LeaseTable::HoldersIfExclusive(InodeId inode) {
  const auto it = inodes_.find(inode);
  if (it == inodes_.end()) return kNoHolders;
  const OfInode& entry = it->second;
  const bool exclusive = entry.index ? entry.index->exclusive > 0
                                     : std::ranges::count(entry.holders, LeaseMode::kExclusive, &LeaseHolder::mode) > 0;
  return exclusive ? Holders(inode) : kNoHolders;
}

LeaseMode LeaseTable::Held(SessionId session, InodeId inode) const {
  const auto it = inodes_.find(inode);
  if (it == inodes_.end()) return LeaseMode::kNone;
  const size_t place = PlaceOf(session, it->second);
  const bool holds = place < it->second.holders.size() && sessions_.contains(session);
  return holds ? it->second.holders[place].mode : LeaseMode::kNone;
}

bool LeaseTable::HasOtherHolder(SessionId session, InodeId inode) {
  const auto it = inodes_.find(inode);
  if (it == inodes_.end()) return false;
  OfInode& entry = it->second;
  for (size_t place = entry.holders.size(); place-- > 0; ++steps_) {
    const SessionId holder = entry.holders[place].session;
    if (!sessions_.contains(holder)) Remove(inode, entry, place);
    else if (holder != session) return true;
  }
  if (entry.holders.empty()) inodes_.erase(it);
  return false;
}

void LeaseTable::Set(SessionId session, InodeId inode, LeaseMode mode) {
  if (mode == LeaseMode::kNone) {
    const auto it = inodes_.find(inode);
    if (it == inodes_.end()) return;
    if (const size_t place = PlaceOf(session, it->second); place < it->second.holders.size())
      Remove(inode, it->second, place);
    if (it->second.holders.empty()) inodes_.erase(it);
    return;
  }
  OfInode& entry = inodes_[inode];
  size_t place = PlaceOf(session, entry);
  if (place == entry.holders.size()) {
    // Before the vector grows, remove the sessions that have ended. Each short-lived client leaves an entry behind.
    if (place == entry.holders.capacity()) {
      RemoveEnded(inode, entry);
      entry.holders.reserve(2 * entry.holders.size());
      place = entry.holders.size();
    }
    Append(entry, session);
  }
  SetMode(inode, entry, place, mode);
  entry.holders[place].suspended_for = entry.holders[place].keeps_below = 0;
}

void LeaseTable::Suspend(SessionId session, InodeId inode, uint64_t mark, uint64_t keeps_below) {
  if (Held(session, inode) != LeaseMode::kShared) return;
  OfInode& entry = inodes_.at(inode);
  entry.holders[PlaceOf(session, entry)] = {session, LeaseMode::kShared, mark, keeps_below};
}

LeaseHolder LeaseTable::Of(SessionId session, InodeId inode) const {
  const auto it = inodes_.find(inode);
  if (it == inodes_.end()) return {};
  const size_t place = PlaceOf(session, it->second);
  return place < it->second.holders.size() ? it->second.holders[place] : LeaseHolder();
}

void LeaseTable::DropInode(InodeId inode) {
  const auto it = inodes_.find(inode);
  if (it == inodes_.end()) return;
  while (!it->second.holders.empty()) Remove(inode, it->second, it->second.holders.size() - 1);
  inodes_.erase(it);
}

size_t LeaseTable::CountOf(SessionId session) const {
  const auto it = sessions_.find(session);
  return it == sessions_.end() ? 0 : it->second.count;
}

const std::unordered_set<InodeId>& LeaseTable::ExclusiveOf(SessionId session) const {
  static const std::unordered_set<InodeId> kNothing;
  const auto it = sessions_.find(session);
  return it == sessions_.end() ? kNothing : it->second.exclusive;
}

std::vector<InodeId> LeaseTable::Sample(size_t count) {
  std::vector<InodeId> found;
  const size_t buckets = inodes_.bucket_count();
  for (size_t looked = 0; looked < std::min(buckets, 4 * count) && found.size() < count; ++looked) {
    if (++next_bucket_ >= buckets) next_bucket_ = 0;
    for (auto it = inodes_.begin(next_bucket_); it != inodes_.end(next_bucket_); ++it) found.push_back(it->first);
  }
  return found;
}

}  // namespace shoal::meta

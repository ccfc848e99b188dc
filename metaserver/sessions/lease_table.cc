#include "metaserver/sessions/lease_table.h"

#include <algorithm>

namespace shoal::meta {

const std::vector<LeaseHolder>& LeaseTable::Holders(InodeId inode) {
  static const std::vector<LeaseHolder> kNobody;
  auto it = inodes_.find(inode);
  if (it == inodes_.end()) return kNobody;
  std::erase_if(it->second, [this](const LeaseHolder& holder) { return !counts_.contains(holder.session); });
  if (!it->second.empty()) return it->second;
  inodes_.erase(it);
  return kNobody;
}

LeaseMode LeaseTable::Held(SessionId session, InodeId inode) {
  for (const LeaseHolder& holder : Holders(inode)) {
    if (holder.session == session) return holder.mode;
  }
  return LeaseMode::kNone;
}

void LeaseTable::Uncount(SessionId session) {
  auto it = counts_.find(session);
  if (it != counts_.end() && --it->second == 0) counts_.erase(it);
}

void LeaseTable::Set(SessionId session, InodeId inode, LeaseMode mode) {
  if (mode == LeaseMode::kNone) {
    auto it = inodes_.find(inode);
    if (it == inodes_.end()) return;
    auto gone = std::ranges::find(it->second, session, &LeaseHolder::session);
    if (gone == it->second.end()) return;
    it->second.erase(gone);
    if (it->second.empty()) inodes_.erase(it);
    Uncount(session);
    return;
  }
  std::vector<LeaseHolder>& holders = inodes_[inode];
  auto held = std::ranges::find(holders, session, &LeaseHolder::session);
  if (held != holders.end()) {
    held->mode = mode;
    return;
  }
  holders.push_back({session, mode});
  ++counts_[session];
}

void LeaseTable::DropInode(InodeId inode) {
  auto it = inodes_.find(inode);
  if (it == inodes_.end()) return;
  for (const LeaseHolder& holder : it->second) Uncount(holder.session);
  inodes_.erase(it);
}

size_t LeaseTable::CountOf(SessionId session) const {
  auto it = counts_.find(session);
  return it == counts_.end() ? 0 : it->second;
}

std::vector<InodeId> LeaseTable::ExclusiveOf(SessionId session) const {
  std::vector<InodeId> found;
  if (CountOf(session) == 0) return found;
  for (const auto& [inode, holders] : inodes_) {
    const auto held = std::ranges::find(holders, session, &LeaseHolder::session);
    if (held != holders.end() && held->mode == LeaseMode::kExclusive) found.push_back(inode);
  }
  return found;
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

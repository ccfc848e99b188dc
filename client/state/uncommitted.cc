#include "client/state/uncommitted.h"

#include <algorithm>

#include "common/cluster/posix_rules.h"

namespace shoal::client {

void Uncommitted::Write(uint64_t end, int64_t now_ns) {
  end_ = std::max(end_, end);
  mtime_ns_ = now_ns;
}

void Uncommitted::SetMtime(int64_t mtime_ns) {
  if (mtime_ns_ != 0) mtime_ns_ = mtime_ns;
}

void Uncommitted::KillSetIds(const Cred& writer, uint32_t gid) {
  if (!kill_set_ids_ || !IsMember(writer, gid)) killer_ = writer;
  kill_set_ids_ = true;
}

void Uncommitted::ApplyTo(Attr& attr) const {
  attr.size = std::max(attr.size, end_);
  if (kill_set_ids_ || killing_) attr.mode &= ~SetIdsToClear(attr.mode, IsMember(killer_, attr.gid));
  if (mtime_ns_ != 0) {
    attr.mtime_ns = std::max(attr.mtime_ns, mtime_ns_);
    attr.ctime_ns = std::max(attr.ctime_ns, mtime_ns_);
  }
}

void Uncommitted::Settle() {
  end_ = 0;
  mtime_ns_ = 0;
  sent_.clear();
}

void Uncommitted::Send(uint64_t index, ChunkId chunk) {
  SentChunk& sent = sent_[index];
  if (sent.chunk != chunk) sent = {.chunk = chunk, .changes = sent.changes};
  ++sent.changes;
}

void Uncommitted::Tear(uint64_t index, SteadyTime now) {
  SentChunk& sent = sent_[index];
  sent.torn = true;
  ++sent.changes;
  Apply(now);
}

bool Uncommitted::IsTorn(uint64_t index) const {
  auto it = sent_.find(index);
  return it != sent_.end() && it->second.torn;
}

void Uncommitted::Arrive(uint64_t index, ChunkId chunk, bool first) {
  SentChunk& sent = sent_[index];
  if (sent.chunk != chunk) sent = {.chunk = chunk, .changes = sent.changes};
  sent.applied = true;
  sent.first |= first;
  ++sent.changes;
}

void Uncommitted::CountBlocks(uint64_t index, ChunkVersion version, uint64_t number, uint32_t blocks) {
  SentChunk& sent = sent_[index];
  const std::pair place(version.value, number);
  if (place < sent.counted) return;  // answers may overtake each other
  sent.counted = place;
  sent.blocks = blocks;
}

void Uncommitted::Apply(SteadyTime now) {
  if (!std::exchange(pending_, true)) pending_since_ = now;
}

void Uncommitted::Apply(uint64_t end, SteadyTime now) {
  applied_end_ = std::max(applied_end_, end);
  Apply(now);
}

bool Uncommitted::HasFirst(uint64_t index, ChunkId chunk) const {
  auto it = sent_.find(index);
  return it != sent_.end() && it->second.first && it->second.chunk == chunk;
}

bool Uncommitted::OnlyTimes(uint64_t size) const {
  const bool first = std::ranges::any_of(sent_, [](const auto& entry) { return entry.second.first; });
  return !first && applied_end_ <= size && !kill_set_ids_ && !under_way_;
}

Uncommitted::Commit Uncommitted::Begin() {
  under_way_ = true;
  pending_ = false;
  killing_ = std::exchange(kill_set_ids_, false);
  return {.end = std::exchange(applied_end_, 0), .mtime_ns = mtime_ns_, .kill_set_ids = killing_, .chunks = sent_};
}

void Uncommitted::TellTornAgain(const Commit& commit, SteadyTime now) {
  for (const auto& [index, told] : commit.chunks) {
    if (!told.torn) continue;
    SentChunk& sent = sent_.try_emplace(index, told).first->second;
    sent.torn = true;
    ++sent.changes;
    Apply(now);
  }
}

void Uncommitted::BeginRecord(int64_t now_ns) {
  under_way_ = true;
  mtime_ns_ = now_ns;
}

void Uncommitted::DropRecord(bool tell, SteadyTime now) {
  under_way_ = false;
  mtime_ns_ = 0;
  kill_set_ids_ |= std::exchange(killing_, false);
  if (!tell || sent_.empty()) return;
  for (auto& [index, sent] : sent_) {
    sent.torn = true;
    ++sent.changes;
  }
  Apply(now);
}

void Uncommitted::End(const Commit& commit, bool idle) {
  under_way_ = killing_ = false;
  for (const auto& [index, told] : commit.chunks) {
    auto it = sent_.find(index);
    if (it == sent_.end() || it->second.chunk != told.chunk) continue;
    const bool same = it->second.changes == told.changes;
    if (told.first) it->second.first = false;
    if (same) it->second.torn = false;
    if (same && !told.under_way) sent_.erase(it);
  }
  if (mtime_ns_ == commit.mtime_ns && idle && !pending_) mtime_ns_ = 0;
}

}  // namespace shoal::client

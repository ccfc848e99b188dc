#include "metaserver/namespace/viewers.h"

#include <algorithm>

namespace shoal::meta {
namespace {

// The most snapshotted directories that an inode lists as having left. Beyond that, it is treated as having left every
// directory that has snapshots.
constexpr size_t kMostFormerAreas = 16;

}  // namespace

void Viewers::Add(Range range) {
  if (range.newest == 0) return;
  const auto known = std::ranges::find(ranges_, range.area, &Range::area);
  if (known == ranges_.end()) ranges_.push_back(range);
  else known->newest = std::max(known->newest, range.newest);
}

void Viewers::Add(const Stored& former) {
  for (const pb::FormerArea& one : former) Add({InodeId(one.area()), one.newest()});
}

Result<Viewers> Viewers::Of(View& view, When when, InodeId id, const pb::InodeRecord& inode) {
  Viewers viewers;
  const AreaTable& areas = view.areas();
  auto add = [&](InodeId at, const pb::InodeRecord& record) {
    if (const Area* area = record.is_area() ? areas.Find(at) : nullptr)
      viewers.Add({at, area->record.newest_snapshot()});
    viewers.Add(record.former_areas());
    return true;
  };
  add(id, inode);
  if (inode.nlink() == 0 || id == kRootInode) return viewers;
  TRY_ASSIGN(bool known, WalkUp(view, when, InodeId(inode.parent()), add));
  for (int i = 0; known && i < inode.other_parents_size(); ++i) {
    TRY_ASSIGN(known, WalkUp(view, when, InodeId(inode.other_parents(i)), add));
  }
  if (!known) viewers.Add({InodeId(), areas.last_snapshot()});
  return viewers;
}

Result<Viewers> Viewers::Before(View& view, InodeId id) {
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetBefore<pb::InodeRecord>(InodeKey(id)));
  if (inode) return Of(view, When::kBefore, id, *inode);
  TRY_ASSIGN(const pb::ReapRecord* reap, view.GetBefore<pb::ReapRecord>(ReapKey(id)));
  Viewers viewers;
  if (reap) viewers.Add(reap->former_areas());
  return viewers;
}

bool Viewers::HaveSeen(uint64_t since) const {
  return std::ranges::any_of(ranges_, [since](const Range& range) { return since <= range.newest; });
}

uint64_t Viewers::HolderOf(const AreaTable& areas, uint64_t since) const {
  uint64_t holder = 0;
  for (const Range& range : ranges_) holder = std::max(holder, areas.NewestSnapshot(range.area, range.newest));
  return holder >= since ? holder : 0;
}

void Viewers::KeepLeft(const Viewers& now, Stored* former) const {
  Viewers left;
  left.Add(*former);
  for (const Range& range : ranges_) {
    const auto still = std::ranges::find(now.ranges_, range.area, &Range::area);
    if (still == now.ranges_.end() || still->newest < range.newest) left.Add(range);
  }
  if (left.ranges_.size() > kMostFormerAreas)
    left.ranges_.assign(1, {InodeId(), std::ranges::max(left.ranges_, {}, &Range::newest).newest});
  former->Clear();
  for (const Range& range : left.ranges_) {
    pb::FormerArea* one = former->Add();
    one->set_area(range.area.value);
    one->set_newest(range.newest);
  }
}

Result<bool> IsSealed(View& view, InodeId file, const pb::ExtentRecord& extent, const pb::ChunkRecord& chunk) {
  if (chunk.references() > 0) return true;
  if (!view.areas().IsOlderThanLast(extent.since())) return false;
  TRY_ASSIGN(const Viewers viewers, Viewers::Before(view, file));
  return viewers.HaveSeen(extent.since());
}

Result<bool> IsKeptBySnapshot(View& view, InodeId file, const pb::ExtentRecord& extent) {
  if (!view.areas().IsOlderThanLast(extent.since())) return false;
  TRY_ASSIGN(const Viewers viewers, Viewers::Before(view, file));
  return viewers.HolderOf(view.areas(), extent.since()) != 0;
}

Result<bool> HasOtherOwners(View& view, const pb::ChunkRecord& chunk) {
  if (!view.areas().shares_chunks()) return false;
  if (chunk.references() > 0) return true;
  const InodeId owner(chunk.inode());
  TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(owner, chunk.index()));
  if (!extent) return true;
  return IsKeptBySnapshot(view, owner, *extent);
}

}  // namespace shoal::meta

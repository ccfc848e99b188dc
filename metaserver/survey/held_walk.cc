#include "metaserver/survey/held_walk.h"

#include <fmt/format.h>

#include "common/base/test_cap.h"
#include "metaserver/db/versioned.h"

namespace shoal::meta {
namespace {

// Most hard-linked files that a walk remembers as visited. Further ones are visited once per name.
const size_t kMostLinked = TestCap<size_t>(1'000'000);

template <typename T>
Status LoadInto(AreaTable& areas, const DbReader& reader, KeyKind kind) {
  return ForEachRecord<T>(reader, kind, [&](const Key& key, const T& record) {
    areas.Follow(key, &record);
    return Status();
  });
}

}  // namespace

Result<bool> HeldWalk::Step(WalkVisitor& visitor) {
  if (!planned_) {
    TRY(Plan());
    planned_ = true;
  }
  if (ranges_.empty()) return false;
  Range& range = ranges_.back();
  if (range.cursor) range.cursor->Next();
  else range.cursor.emplace(reader_, range.prefix);
  if (Status read = range.cursor->status(); !read) {
    range.cursor.reset();
    return Fail(read.error());
  }
  if (range.cursor->valid()) {
    TRY(Take({range.cursor->key(), std::string(range.cursor->value())}, range.below_start, visitor));
  } else {
    ranges_.pop_back();
    TRY(End(visitor));
  }
  return true;
}

Status HeldWalk::Plan() {
  TRY(LoadInto<pb::AreaRecord>(areas_, reader_, KeyKind::kArea));
  TRY(LoadInto<pb::SnapshotRecord>(areas_, reader_, KeyKind::kSnapshot));
  auto add = [this](Key prefix, bool below) { ranges_.push_back({prefix, below}); };
  if (!areas_.snapshots().empty()) {
    for (KeyKind kind : {KeyKind::kOrphan, KeyKind::kReap}) add(Key(kind), false);
  }
  if (start_ == kRootInode) {
    for (KeyKind kind : {KeyKind::kPastExtent, KeyKind::kRemovedName}) add(Key(kind), true);
    return {};
  }
  for (uint64_t number : areas_.deleting()) add(Key(KeyKind::kPastExtent, number), false);
  for (const auto& [id, area] : areas_.all()) {
    TRY_ASSIGN(const bool below, paths_.IsBelow(0, id, start_));
    TRY_ASSIGN(const bool above, paths_.IsBelow(0, start_, id));
    if (!below && !above) continue;
    for (uint64_t number : area.snapshots) add(Key(KeyKind::kPastExtent, number), below);
    if (area.record.trash().names() > 0) add(Key(KeyKind::kRemovedName, id.value), below);
  }
  return {};
}

Status HeldWalk::Take(const ScannedRecord& record, bool below_start, WalkVisitor& visitor) {
  switch (record.key.kind()) {
    case KeyKind::kRemovedName: return TakeRemoved(record, below_start, visitor);
    case KeyKind::kPastExtent: return TakePast(record, below_start, visitor);
    case KeyKind::kExtent: return TakeExtent(record, visitor);
    default: return TakeUnlinked(record, visitor);
  }
}

Status HeldWalk::TakeRemoved(const ScannedRecord& record, bool below_start, WalkVisitor& visitor) {
  const InodeId id(record.key.number(2));
  TRY_ASSIGN(const auto inode, paths_.InodeIn(0, id));
  if (inode.nlink() > 0 || inode.extents() == 0 || linked_.contains(id.value)) return {};
  TRY_ASSIGN(auto name, ParseScanned<pb::RemovedName>(record));
  TRY_ASSIGN(const bool begun, Begin({id, 0, std::move(name)}, below_start, visitor));
  if (!begun) return {};
  if (inode.trash().names() > 1 && linked_.size() < kMostLinked) linked_.insert(id.value);
  ranges_.push_back({Key(KeyKind::kExtent, id.value), true});
  return {};
}

// Visits a deleted file that a snapshot still has, but that is still open or awaits cleanup. Until that cleanup its
// extents are ordinary records, so the scan of the snapshots' saved extents would miss them.
Status HeldWalk::TakeUnlinked(const ScannedRecord& record, WalkVisitor& visitor) {
  const InodeId id(record.key.number(0));
  TRY_ASSIGN(const auto inode, paths_.InodeIn(0, id));
  TRY_ASSIGN(const auto reap, reader_.Read<pb::ReapRecord>(ReapKey(id)));
  uint64_t snapshot = 0;
  for (const pb::FormerArea& former : inode.mode() ? inode.former_areas() : reap.former_areas())
    snapshot = std::max(snapshot, areas_.NewestSnapshot(InodeId(former.area()), former.newest()));
  if (snapshot == 0 || inode.trash().names() > 0) return {};
  TRY_ASSIGN(const auto then, paths_.InodeIn(snapshot, id));
  if (then.extents() == 0) return {};
  TRY_ASSIGN(const bool begun, Begin({id, snapshot, {}}, start_ == kRootInode, visitor));
  if (begun) ranges_.push_back({Key(KeyKind::kExtent, id.value), true});
  return {};
}

Status HeldWalk::TakePast(const ScannedRecord& record, bool below_start, WalkVisitor& visitor) {
  const uint64_t holder = record.key.number(0);
  const InodeId id(record.key.number(1));
  uint64_t snapshot = holder;
  if (!areas_.NeedSnapshot(holder)) {
    TRY_ASSIGN(const auto list, reader_.Read<pb::VersionList>(VersionsKey(LiveKey(record.key))));
    const auto* version = VersionIn(&list, holder);
    if (!version) return {};
    snapshot = 0;
    for (uint64_t area : version->areas()) snapshot = std::max(snapshot, areas_.NewestSnapshot(InodeId(area), holder));
    if (snapshot == 0 || snapshot < version->since()) return {};
  }
  if (!file_ || file_->id != id || file_->snapshot != snapshot) {
    TRY(End(visitor));
    TRY_ASSIGN(const bool begun, Begin({id, snapshot, {}}, below_start, visitor));
    if (!begun) return {};
  }
  return TakeExtent(record, visitor);
}

Status HeldWalk::TakeExtent(const ScannedRecord& record, WalkVisitor& visitor) {
  TRY_ASSIGN(const auto extent, ParseScanned<pb::ExtentRecord>(record));
  if (!file_ || (file_->snapshot && extent.since() > file_->snapshot)) return {};
  TRY_ASSIGN(auto chunk, reader_.Read<pb::ChunkRecord>(ChunkKey(ChunkId(extent.chunk()))));
  // The chunk has no record: report it as having data but no replicas.
  if (chunk.version() == 0) chunk.set_written(true);
  visitor.Chunk(record.key.number(record.key.numbers() - 1), ChunkId(extent.chunk()), chunk);
  return {};
}

Result<bool> HeldWalk::Begin(File file, bool below_start, WalkVisitor& visitor) {
  if (!below_start) {
    const InodeId from = file.snapshot ? file.id : InodeId(file.name.directory());
    TRY_ASSIGN(const bool below, paths_.IsBelow(file.snapshot, from, start_));
    if (!below) return false;
  }
  TRY_ASSIGN(const auto inode, paths_.InodeIn(file.snapshot, file.id));
  visitor.BeginHeldFile(file.snapshot ? fmt::format("(inode {:#x} in snapshot {})", file.id.value,
                                                    areas_.snapshots().at(file.snapshot).name())
                                      : fmt::format("({} in the trash)", file.name.name()),
                        file.id, inode);
  file_ = std::move(file);
  return true;
}

Status HeldWalk::End(WalkVisitor& visitor) {
  if (!file_) return {};
  if (std::string* path = visitor.ReportedPath()) {
    TRY(FindPath(*file_, path));
  }
  visitor.EndFile();
  file_.reset();
  return {};
}

Status HeldWalk::FindPath(const File& file, std::string* path) {
  const pb::SnapshotRecord* snapshot = file.snapshot ? &areas_.snapshots().at(file.snapshot) : nullptr;
  InodeId top(snapshot ? snapshot->area() : file.name.directory());
  TRY_ASSIGN(const bool below, paths_.IsBelow(0, top, start_));
  if (!below && !snapshot) return {};
  if (!below) top = start_;
  TRY_ASSIGN(std::string found, paths_.PathBelow(0, top, start_));
  if (snapshot) {
    std::string rest = fmt::format("/(inode {:#x})", file.id.value);
    TRY_ASSIGN(const bool inside, paths_.IsBelow(file.snapshot, file.id, top));
    if (inside) {
      TRY_ASSIGN(rest, paths_.PathBelow(file.snapshot, file.id, top));
    }
    found += "/.snapshots/" + snapshot->name() + rest;
  } else {
    found += "/" + file.name.name() + " (in the trash)";
  }
  *path = found.substr(1);
  return {};
}

bool HeldWalk::may_repeat() const { return linked_.size() >= kMostLinked; }

}  // namespace shoal::meta

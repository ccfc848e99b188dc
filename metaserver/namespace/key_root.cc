#include "metaserver/namespace/key_root.h"

#include <fmt/format.h>

#include <algorithm>

#include "metaserver/namespace/ancestors.h"

namespace shoal::meta {
namespace {

// Returns whether `directory` is `top` or below it. Unlike IsWithin, also follows removed directories.
Result<bool> WasWithin(View& view, InodeId directory, InodeId top) {
  bool within = false;
  TRY(WalkUp(view, When::kNow, directory, [&](InodeId id, const pb::InodeRecord&) {
    within = id == top;
    return !within;
  }));
  return within;
}

}  // namespace

Result<bool> IsKeyRoot(View& view, InodeId directory) {
  const Area* area = view.areas().Find(directory);
  if (!area || !area->record.quota().key_root()) return false;
  TRY_ASSIGN(const pb::InodeRecord* record, view.GetInode(directory));
  return record && record->nlink() > 0;
}

Result<bool> IsInRoot(View& view, const pb::Caller& caller, InodeId id) {
  if (!caller.root()) return true;
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode) return false;
  const InodeId top(view.snapshot() ? view.areas().snapshots().at(view.snapshot()).area() : caller.root());
  if (id == top) return true;
  // The inode has no name, or its parents are unknown. A caller that is confined to its mounted directory, and not by
  // its key, has no quota id that marks its subtree, so check the inode's last parent. That is safe because such a
  // client may not choose inode numbers (sessions/confinement.cc), and so can't give that parent's number to another
  // directory.
  if (!IsPlaced(*inode) && caller.mounted_root()) return WasWithin(view, InodeId(inode->parent()), top);
  // For an inode without known parents, check the quotas that it is charged to. Its last parent can't be trusted: a
  // client may since have reused that inode number for a directory of its own.
  if (!IsPlaced(*inode)) return WasInRoot(view.areas(), caller, *inode);
  TRY_ASSIGN(bool within, IsWithin(view, InodeId(inode->parent()), top));
  for (int i = 0; !within && i < inode->other_parents_size(); ++i) {
    TRY_ASSIGN(within, IsWithin(view, InodeId(inode->other_parents(i)), top));
  }
  return within;
}

bool WasInRoot(const AreaTable& areas, const pb::Caller& caller, const pb::InodeRecord& inode) {
  if (!caller.root()) return true;
  const Area* root = areas.Find(InodeId(caller.root()));
  return root && std::ranges::count(inode.quotas(), root->record.quota().id()) > 0;
}

Status CheckInRoot(View& view, const pb::Caller& caller, InodeId id) {
  TRY_ASSIGN(const bool within, IsInRoot(view, caller, id));
  if (within) return {};
  return Fail(ErrorCode::kStale, fmt::format("inode {:x} was deleted, or is outside the key's root", id.value));
}

Result<bool> IsSnapshotInRoot(View& view, const pb::Caller& caller, uint64_t snapshot) {
  const Result<const pb::SnapshotRecord*> record = view.areas().NeedSnapshot(snapshot);
  if (!record) return false;
  return IsInRoot(view, caller, InodeId((*record)->area()));
}

Status ReadInRoot(View& view, const pb::Caller& caller, uint64_t snapshot) {
  TRY(view.ReadAt(0));
  if (!snapshot) return {};
  TRY_ASSIGN(const bool within, IsSnapshotInRoot(view, caller, snapshot));
  return within ? view.ReadAt(snapshot) : Fail(ErrorCode::kStale, "the snapshot was deleted");
}

Result<InodeId> ParentInRoot(View& view, const pb::Caller& caller, InodeId id, const pb::InodeRecord& directory) {
  const InodeId parent(directory.parent());
  TRY_ASSIGN(const bool within, IsInRoot(view, caller, parent));
  return within ? parent : id;
}

}  // namespace shoal::meta

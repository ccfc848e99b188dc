// UNDELETE of a directory from a snapshot: recreates the directory, empty, with its settings.
#include <sys/stat.h>

#include "metaserver/areas/feed_settings.h"
#include "metaserver/areas/trash_ops.h"
#include "metaserver/db/versioned.h"
#include "metaserver/namespace/key_root.h"
#include "metaserver/namespace/storage.h"
#include "metaserver/namespace/trash.h"
#include "metaserver/ops/parts.h"
#include "metaserver/sessions/key_rights.h"

namespace shoal::meta {
namespace {

// The mode of a restored directory until the client has filled it.
constexpr uint32_t kRestoredMode = S_IFDIR | S_IRWXU;

// Gives a name back to a removed directory whose inode and settings (trash, quota and so on) still exist, because the
// trash or an open handle has kept them. Removes its entry from the trash.
Status ReviveArea(View& view, InodeId id, InodeId parent, std::string_view name) {
  pb::InodeRecord* inode = view.MutableInode(id);
  const int64_t removed_ns = inode->trash().removed_ns();
  inode->set_mode(inode->mode() | kRestoredMode);
  TouchChanged(view, inode);
  TRY(NameAgain(view, id, parent, name));
  for (const auto& [top, area] : view.areas().all()) {
    if (area.record.trash().names() == 0 || inode->trash().names() == 0) continue;
    TRY(DropFromTrash(view, RemovedNameKey(top, removed_ns, id)));
  }
  return {};
}

// Restores a deleted directory's trash, snapshot, change feed and quota settings from `removed`. The quota gets a new
// id, because removed files that are still open count under the old one.
Status RemakeArea(View& view, InodeId id, const pb::RemovedArea& removed) {
  const pb::AreaRecord& settings = removed.settings();
  pb::AreaRecord* area = view.MutableArea(id);  // the old record still exists if its trash is not empty
  if (!area) area = view.Put<pb::AreaRecord>(AreaKey(id));
  if (settings.has_trash()) {
    area->mutable_trash()->set_on(settings.trash().on());
    area->mutable_trash()->set_keep_ns(settings.trash().keep_ns());
  }
  if (settings.has_schedule()) *area->mutable_schedule() = settings.schedule();
  if (settings.has_retention()) *area->mutable_retention() = settings.retention();
  if (settings.has_feed()) StartFeed(view, id, &(*area->mutable_feed() = settings.feed()));
  area->set_newest_snapshot(settings.newest_snapshot());
  if (settings.has_quota()) {
    TRY_ASSIGN(const uint64_t number, view.NewOrder());
    pb::QuotaRecord* quota = area->mutable_quota();
    quota->set_id(number);
    quota->set_key_root(settings.quota().key_root());
    if (settings.quota().has_max_bytes()) quota->set_max_bytes(settings.quota().max_bytes());
    if (settings.quota().has_max_files()) quota->set_max_files(settings.quota().max_files());
    // Restore only the default limits. Those of individual users and groups were deleted with the old quota.
    if (settings.quota().has_owners()) {
      *quota->mutable_owners()->mutable_users()->mutable_defaults() = settings.quota().owners().users().defaults();
      *quota->mutable_owners()->mutable_groups()->mutable_defaults() = settings.quota().owners().groups().defaults();
    }
  }
  pb::InodeRecord* inode = view.MutableInode(id);
  inode->set_is_area(true);
  // Continue the inode's change counter above its last value, which clients may still have cached.
  inode->set_change(removed.change() + 1);
  return {};
}

// Returns the settings that were saved when the directory's inode was deleted. Returns null if it had none, or if the
// inode still exists.
Result<const pb::RemovedArea*> RemovedAreaOf(View& view, InodeId id) {
  TRY_ASSIGN(const pb::InodeRecord* live, view.GetInode(id));
  TRY_ASSIGN(const pb::VersionList* list, view.Get<pb::VersionList>(VersionsKey(InodeKey(id))));
  if (live || !list || list->versions().empty() || !list->versions().rbegin()->has_removed_area()) return nullptr;
  return &list->versions().rbegin()->removed_area();
}

}  // namespace

Status RestoreDirectory(const Namespace& ns, View& view, const pb::UndeleteRequest& request,
                        pb::AttrResponse& response) {
  const pb::Caller& caller = view.caller();
  const InodeId parent(request.new_parent());
  InodeId id(request.id().inode());
  TRY_ASSIGN(const pb::InodeRecord* directory, PrepareNew(ns, view, parent, request.new_name()));
  TRY(ReadInRoot(view, caller, request.id().snapshot()));
  TRY(CheckInRoot(view, caller, id));
  TRY_ASSIGN(const pb::InodeRecord* then, NeedDirectory(ns, view, id, 0));
  if (caller.squashed()) {
    TRY(CheckWay(ns.sessions, view, caller, id));
  }
  TRY_ASSIGN(const OwnStorage storage, OwnStorageInSnapshot(view, *then));
  TRY(view.ReadAt(0));

  TRY_ASSIGN(const pb::InodeRecord* live, view.GetInode(id));
  TRY_ASSIGN(const bool within, IsInRoot(view, caller, id));
  bool revives = live && live->nlink() == 0 && live->is_area() && within && MayActAsOwner(caller, *live);
  // Reviving the removed directory under another parent also moves the contents of its trash. So require the
  // permissions for a rename, and otherwise don't revive it.
  if (revives && live->parent() != parent.value) {
    const Status movable = CheckMayMoveOut(view, InodeId(live->parent()), id);
    if (view.abandoned()) return movable;
    revives = movable.has_value();
  }
  if (revives) {
    TRY(ReviveArea(view, id, parent, request.new_name()));
  } else {
    TRY_ASSIGN(const pb::RemovedArea* removed, RemovedAreaOf(view, id));
    if (!MayActAsOwner(caller, *then)) removed = nullptr;
    if (!removed) {
      TRY_ASSIGN(id, view.NewInodeId());
    }
    const NewInode made = MakeInodeAs(view, id, parent, *directory, kRestoredMode, 0);
    storage.ApplyTo(made.record);
    if (removed) {
      TRY(RemakeArea(view, id, *removed));
    }
    TRY(NameInode(view, parent, request.new_name(), made));
  }
  TRY(TellDirectory(ns, view, parent, response.mutable_directory()));
  return TellAttr(ns, view, id, *view.MutableInode(id), response.mutable_attr());
}

}  // namespace shoal::meta

#include "metaserver/namespace/trash.h"

#include <sys/stat.h>

#include "common/base/limits.h"
#include "metaserver/namespace/ancestors.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/gates.h"
#include "metaserver/namespace/permission.h"
#include "metaserver/namespace/storage.h"
#include "metaserver/namespace/unlinked.h"
#include "metaserver/namespace/versions.h"
#include "metaserver/namespace/viewers.h"

namespace shoal::meta {
namespace {

constexpr uint64_t kSampledChunks = 16;

// Returns the directory whose trash receives names removed from `directory`, or 0 if the trash is off there.
Result<InodeId> TrashAreaOf(View& view, InodeId directory) {
  InodeId found;
  TRY(WalkUp(view, When::kBefore, directory, [&](InodeId id, const pb::InodeRecord& record) {
    const Area* area = record.is_area() ? view.areas().Find(id) : nullptr;
    if (!area || !area->record.has_trash()) return true;
    if (area->record.trash().on()) found = id;
    return false;
  }));
  return found;
}

// `area` and `earlier` are directories that have a trash, or 0. Returns the one whose trash keeps entries longer, but
// never `earlier` if its trash is empty.
InodeId LongerKept(const AreaTable& areas, InodeId area, InodeId earlier) {
  const Area *one = areas.Find(area), *other = areas.Find(earlier);
  if (!other || other->record.trash().names() == 0) return area;
  return !one || other->record.trash().keep_ns() > one->record.trash().keep_ns() ? earlier : area;
}

}  // namespace

Status KeepInTrash(View& view, InodeId directory, std::string_view name, InodeId id, const pb::UnlinkRequest* removal) {
  if (!view.areas().uses_trash()) return {};
  TRY_ASSIGN(const pb::InodeRecord* parent, view.GetBefore<pb::InodeRecord>(InodeKey(directory)));
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  TRY_ASSIGN(InodeId area, TrashAreaOf(view, directory));
  // A removed directory must stay in the trash at least as long as the files removed from it, which can't be found
  // without it. So use their trash if it keeps entries longer.
  area = LongerKept(view.areas(), area, InodeId(inode->trash().area()));
  if (!area) return {};
  Gates gates;
  TRY(AddGates(view, directory, kRead | kExecute, kRootInode, &gates));

  pb::TrashState* state = view.MutableInode(id)->mutable_trash();
  state->set_names(state->names() + 1);
  state->set_removed_ns(std::max(view.now_ns(), state->removed_ns() + 1));
  if (S_ISDIR(inode->mode())) state->set_name(name.data(), name.size());
  pb::TrashState* above = view.MutableInode(directory)->mutable_trash();
  above->set_area(LongerKept(view.areas(), area, InodeId(above->area())).value);

  auto* removed = view.Put<pb::RemovedName>(RemovedNameKey(area, state->removed_ns(), id));
  removed->set_directory(directory.value);
  removed->set_name(name.data(), name.size());
  removed->set_uid(view.caller().uid());
  if (S_ISREG(inode->mode()) && inode->nlink() == 1) removed->set_bytes(inode->size());
  removed->set_directory_mtime_ns(parent->mtime_ns());
  removed->set_replaced(!removal);
  if (removal && removal->has_remover()) *removed->mutable_remover() = removal->remover();
  removed->mutable_gates()->Swap(&gates);
  *removed->mutable_directory_storage() = StorageOf(view, *parent);
  pb::TrashRecord* trash = view.MutableArea(area)->mutable_trash();
  trash->set_names(trash->names() + 1);
  trash->set_bytes(trash->bytes() + removed->bytes());
  return {};
}

Result<uint64_t> BytesFreedFromTrash(View& view, InodeId id) {
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode || !S_ISREG(inode->mode()) || !inode->trash().dormant() || inode->trash().names() > 1) return 0;
  if (!view.areas().shares_chunks()) return AllocatedBytes(*inode);
  const uint64_t chunks = inode->size() / kChunkSize + 1, samples = std::min(chunks, kSampledChunks);
  uint64_t all = 0, own = 0;
  for (uint64_t i = 0; i < samples; ++i) {
    TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(id, i * chunks / samples));
    if (!extent) continue;
    TRY_ASSIGN(const pb::ChunkRecord* chunk, view.GetChunk(ChunkId(extent->chunk())));
    TRY_ASSIGN(const bool kept, IsKeptBySnapshot(view, id, *extent));
    const uint64_t bytes = chunk ? HeldBytes(*chunk) : 0;
    all += bytes;
    if (!kept && chunk && chunk->references() <= 1) own += bytes;
  }
  const double share = all ? static_cast<double>(own) / static_cast<double>(all) : 1;
  return static_cast<uint64_t>(share * static_cast<double>(AllocatedBytes(*inode)));
}

Status DropFromTrash(View& view, const Key& key) {
  const InodeId area(key.number(0)), id(key.number(2));
  TRY_ASSIGN(const pb::RemovedName* removed, view.Get<pb::RemovedName>(key));
  if (!removed) return {};
  TRY_ASSIGN(const pb::InodeRecord* top, view.GetInode(area));
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (pb::AreaRecord* record = view.MutableArea(area)) {
    pb::TrashRecord* trash = record->mutable_trash();
    trash->set_names(trash->names() - 1);
    trash->set_bytes(trash->bytes() - removed->bytes());
    if (!top && trash->names() == 0) view.Delete(AreaKey(area));
  }
  view.Delete(key);
  if (!inode) return {};
  pb::InodeRecord* changed = view.MutableInode(id);
  changed->mutable_trash()->set_names(changed->trash().names() - 1);
  if (changed->trash().dormant()) ForgetInode(view, id, *changed);
  return {};
}

}  // namespace shoal::meta

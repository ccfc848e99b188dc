// UNLINK: removes a name of anything but a directory.
#include <sys/stat.h>

#include "common/base/fault_point.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/storage.h"
#include "metaserver/namespace/trash.h"
#include "metaserver/namespace/unlinked.h"
#include "metaserver/namespace/xattrs.h"
#include "metaserver/ops/ops.h"
#include "metaserver/ops/parts.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/txn/chunk_hooks.h"

namespace shoal::meta {

Status Unlink(const Namespace& ns, View& view, const pb::UnlinkRequest& request, pb::UnlinkResponse& response) {
  const InodeId parent(request.parent());
  const std::string& name = request.name();
  TRY(CheckName(name, ErrorCode::kIsDirectory));
  WantDentry(view, parent, name);
  TRY_ASSIGN(const pb::InodeRecord* directory, NeedDirectory(ns, view, parent, kExecute));
  TRY_ASSIGN(Dentry entry, FindDentry(view, parent, name));
  if (!entry) return Fail(ErrorCode::kNotFound);
  TRY(CheckIsInode(entry, request.inode()));
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedNamed(view, entry, name));
  if (request.if_unchanged()) {
    TRY(CheckSettled(ns, view, entry.inode, *inode, request.change()));
  }
  TRY(CheckUnchanged(view, *inode, request.change()));
  TRY(NeedDirectory(ns, view, parent, kWrite | kExecute));
  TRY(CheckMayRemove(view, parent, *directory, entry.inode, *inode));
  if (S_ISDIR(inode->mode())) return Fail(ErrorCode::kIsDirectory);
  if (inode->nlink() <= 1) {
    TRY(view.WaitWhileBusy(entry.inode));
  }
  TRY(KeepInTrash(view, parent, name, entry.inode, &request));
  RemoveDentry(view, parent, name);
  TouchParent(view, parent, -1);
  pb::InodeRecord left = LoseLink(view, entry.inode, parent, ns.leases.MayBeHeld(entry.inode));
  if (left.nlink() == 1 && left.parent() != 0 && left.parent() != parent.value) {  // link and unlink make a move
    TRY_ASSIGN(const pb::InodeRecord* other, view.GetInode(InodeId(left.parent())));
    if (other) {
      TRY(ns.chunks.Arrive(view, entry.inode, InodeId(left.parent()), StorageOf(view, *directory)));
    }
  }
  FAULT_POINT("delete:planned");
  view.OnApplied([](TxnId) { FAULT_POINT("delete:submitted"); });
  response.set_inode(entry.inode.value);
  TRY(FillAttrAndXattrs(view, view.caller(), entry.inode, left, response.mutable_attr()));
  return TellDirectory(ns, view, parent, response.mutable_directory());
}

}  // namespace shoal::meta

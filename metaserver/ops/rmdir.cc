// RMDIR: removes an empty directory.
#include <sys/stat.h>

#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/trash.h"
#include "metaserver/namespace/unlinked.h"
#include "metaserver/ops/ops.h"
#include "metaserver/ops/parts.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {

Status Rmdir(const Namespace& ns, View& view, const pb::UnlinkRequest& request, pb::UnlinkResponse& response) {
  const InodeId parent(request.parent());
  const std::string& name = request.name();
  if (name == ".") return Fail(ErrorCode::kInvalidArgument);
  if (name == "..") return Fail(ErrorCode::kNotEmpty);
  TRY(CheckName(name));
  WantDentry(view, parent, name);
  TRY_ASSIGN(const pb::InodeRecord* directory, NeedDirectory(ns, view, parent, kExecute));
  TRY_ASSIGN(Dentry entry, FindDentry(view, parent, name));
  if (!entry) return Fail(ErrorCode::kNotFound);
  TRY(CheckIsInode(entry, request.inode()));
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedNamed(view, entry, name));
  TRY(NeedDirectory(ns, view, parent, kWrite | kExecute));
  TRY(CheckMayRemove(view, parent, *directory, entry.inode, *inode));
  if (!S_ISDIR(inode->mode())) return Fail(ErrorCode::kNotDirectory);
  TRY(ns.leases.ReadNames(view, view.session(), entry.inode));
  TRY(CheckEmpty(view, entry.inode, *inode));
  TRY(KeepInTrash(view, parent, name, entry.inode, &request));
  RemoveDentry(view, parent, name);
  pb::InodeRecord* changed = TouchParent(view, parent, -1);
  changed->set_nlink(changed->nlink() - 1);
  pb::InodeRecord left = LoseLink(view, entry.inode, parent, ns.sessions.MayBeOpen(entry.inode));
  response.set_inode(entry.inode.value);
  FillAttr(view, entry.inode, left, response.mutable_attr());
  return TellDirectory(ns, view, parent, response.mutable_directory());
}

}  // namespace shoal::meta

// LINK: another name for a file.
#include <sys/stat.h>

#include "common/base/limits.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/file_flags.h"
#include "metaserver/namespace/parents.h"
#include "metaserver/namespace/storage.h"
#include "metaserver/namespace/unlinked.h"
#include "metaserver/namespace/usage.h"
#include "metaserver/ops/ops.h"
#include "metaserver/ops/parts.h"
#include "metaserver/txn/chunk_hooks.h"

namespace shoal::meta {
namespace {

// Whether the name was made by the same request in a session that has ended. If somebody has removed it since, the
// inode has changed (CheckUnchanged).
Result<bool> LinkedBefore(const Namespace& ns, View& view, const pb::LinkRequest& request) {
  if (!view.caller().late()) return false;
  const InodeId parent(request.new_parent());
  TRY(CheckName(request.new_name()));
  TRY(NeedDirectory(ns, view, parent, kExecute));
  TRY_ASSIGN(Dentry there, FindDentry(view, parent, request.new_name()));
  return there && there.inode.value == request.inode();
}

}  // namespace

Status Link(const Namespace& ns, View& view, const pb::LinkRequest& request, pb::AttrResponse& response) {
  const InodeId id(request.inode()), parent(request.new_parent());
  view.Want<pb::InodeRecord>(InodeKey(id));
  TRY_ASSIGN(bool before, LinkedBefore(ns, view, request));
  if (!before) {
    TRY(PrepareNew(ns, view, parent, request.new_name()));
  }
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
  if (before) return TellAttr(ns, view, id, *inode, response.mutable_attr());
  TRY(CheckUnchanged(view, *inode, request.change()));
  if (S_ISDIR(inode->mode())) return Fail(ErrorCode::kNotPermitted, "directories can't have hard links");
  TRY(CheckFlags(view, id, *inode, FS_IMMUTABLE_FL | FS_APPEND_FL));
  if (inode->nlink() == 0 && !inode->linkable()) return Fail(ErrorCode::kNotFound, "the file was removed");
  if (inode->nlink() >= kMaxLinks) return Fail(ErrorCode::kTooManyLinks);
  TRY(AddDentry(view, parent, request.new_name(), id, inode->mode() & S_IFMT));
  TouchParent(view, parent, 1);
  const bool first = inode->nlink() == 0;
  if (first) NoOrphan(view, id);
  // While it has other names, it only gains copies, and not over a number of its own.
  TRY_ASSIGN(const pb::InodeRecord* home, view.GetInode(first ? id : InodeId(inode->parent())));
  pb::Storage former = StorageOf(view, home ? *home : *inode);
  const pb::Storage wanted = StorageOf(view, *view.MutableInode(parent));
  if (!first) former.set_policy(wanted.policy());
  if (first || wanted.copies() > former.copies()) {
    TRY(ns.chunks.Arrive(view, id, parent, former));
  }
  pb::InodeRecord* changed = view.MutableInode(id);
  first ? changed->set_parent(parent.value) : AddParent(changed, parent);
  changed->clear_linkable();
  changed->set_nlink(changed->nlink() + 1);
  TouchChanged(view, changed);
  TRY(CheckCounted(view, id, {}, parent));
  TRY(TellDirectory(ns, view, parent, response.mutable_directory()));
  return TellAttr(ns, view, id, *changed, response.mutable_attr());
}

}  // namespace shoal::meta

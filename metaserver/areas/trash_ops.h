// Handlers of the requests LIST_TRASH, EMPTY_TRASH and UNDELETE. They run on the namespace thread.
#pragma once

#include "common/proto/areas.pb.h"
#include "metaserver/ops/namespace.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

Task<Result<TxnId>> ListTrash(const Namespace& ns, const pb::ListTrashRequest& request,
                              pb::ListTrashResponse& response);
Task<Result<TxnId>> EmptyTrash(const Namespace& ns, const pb::EmptyTrashRequest& request,
                               pb::EmptyTrashResponse& response);
Status Undelete(const Namespace& ns, View& view, const pb::UndeleteRequest& request, pb::AttrResponse& response);
// Handles an UNDELETE that has TrashId.snapshot set: recreates a directory that exists in that snapshot.
Status RestoreDirectory(const Namespace& ns, View& view, const pb::UndeleteRequest& request,
                        pb::AttrResponse& response);

// Links an inode that has no names left into `parent` as `name`. Runs inside an operation, which must have read the
// inode and checked the new name with PrepareNew.
Status NameAgain(View& view, InodeId id, InodeId parent, std::string_view name);
// Checks that the caller may undelete `name`. The caller needs the permissions to remove it from its old directory, and
// must have been able to reach it when it was removed. Runs inside an operation.
Status CheckMayUndelete(View& view, const pb::Caller& caller, const pb::RemovedName& name, InodeId id);
// Checks that the view's caller may undelete inode `id` into a directory other than its old one, `from`. This requires
// the permissions for a rename out of `from`, except that a directory's owner needs no write permission on it.
Status CheckMayMoveOut(View& view, InodeId from, InodeId id);

inline Key KeyOf(const pb::TrashId& id) {
  return RemovedNameKey(InodeId(id.area()), id.removed_ns(), InodeId(id.inode()));
}

}  // namespace shoal::meta

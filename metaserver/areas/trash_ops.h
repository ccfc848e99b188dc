// LIST_TRASH, EMPTY_TRASH and UNDELETE. Namespace thread.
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
// UNDELETE with TrashId.snapshot.
Status RestoreDirectory(const Namespace& ns, View& view, const pb::UndeleteRequest& request,
                        pb::AttrResponse& response);

// Part of an operation: gives a name to an inode that has none. It was read, and the name prepared.
Status NameAgain(View& view, InodeId id, InodeId parent, std::string_view name);
// Part of an operation: whether the caller could have removed this name.
Status CheckMayUndelete(View& view, const pb::Caller& caller, const pb::RemovedName& name, InodeId id);
// Whether the view's caller may give a removed inode a name in another directory than `from`: as for a rename.
Status CheckMayMoveOut(View& view, InodeId from, InodeId id);

inline Key KeyOf(const pb::TrashId& id) {
  return RemovedNameKey(InodeId(id.area()), id.removed_ns(), InodeId(id.inode()));
}

}  // namespace shoal::meta

// The namespace's operations: one file each. Each is one function over a View (see view.h).
#pragma once

#include "metaserver/ops/namespace.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

Status Lookup(const Namespace& ns, View& view, const pb::LookupRequest& request, pb::AttrResponse& response);
Status GetAttr(const Namespace& ns, View& view, const pb::GetAttrRequest& request, pb::AttrResponse& response);
Status SetAttr(const Namespace& ns, View& view, const pb::SetAttrRequest& request, pb::AttrResponse& response);
Status Create(const Namespace& ns, View& view, const pb::CreateRequest& request, pb::OpenResponse& response);
Status Open(const Namespace& ns, View& view, const pb::OpenRequest& request, pb::OpenResponse& response);
Status Mkdir(const Namespace& ns, View& view, const pb::MkdirRequest& request, pb::AttrResponse& response);
Status Mknod(const Namespace& ns, View& view, const pb::MknodRequest& request, pb::AttrResponse& response);
Status Symlink(const Namespace& ns, View& view, const pb::SymlinkRequest& request, pb::AttrResponse& response);
Status Readlink(View& view, const pb::ReadlinkRequest& request, pb::ReadlinkResponse& response);
Status Link(const Namespace& ns, View& view, const pb::LinkRequest& request, pb::AttrResponse& response);
Status Unlink(const Namespace& ns, View& view, const pb::UnlinkRequest& request, pb::UnlinkResponse& response);
Status Rmdir(const Namespace& ns, View& view, const pb::UnlinkRequest& request, pb::UnlinkResponse& response);
Status Rename(const Namespace& ns, View& view, const pb::RenameRequest& request, pb::RenameResponse& response);
Status GetXattr(const Namespace& ns, View& view, const pb::GetXattrRequest& request, pb::GetXattrResponse& response);
Status SetXattr(const Namespace& ns, View& view, const pb::SetXattrRequest& request, pb::AttrResponse& response);
Status ListXattr(const Namespace& ns, View& view, const pb::ListXattrRequest& request, pb::ListXattrResponse& response);
Status RemoveXattr(const Namespace& ns, View& view, const pb::RemoveXattrRequest& request, pb::AttrResponse& response);
// The xattrs system.posix_acl_access and _default; an empty value takes the ACL away.
Status GetAcl(View& view, const pb::GetXattrRequest& request, pb::GetXattrResponse& response);
Status SetAcl(View& view, InodeId id, const std::string& name, const std::string& value, pb::AttrResponse& response);
// Several steps, therefore a coroutine.
Task<Result<TxnId>> ReadDir(const Namespace& ns, const pb::ReadDirRequest& request, pb::ReadDirResponse& response);
Task<Result<TxnId>> RemoveTree(const Namespace& ns, const pb::RemoveTreeRequest& request,
                               pb::RemoveTreeResponse& response);
// The same for at least one step, and at most that long.
Task<Result<TxnId>> RemoveTreePart(const Namespace& ns, Duration time, const pb::RemoveTreeRequest& request,
                                   pb::RemoveTreeResponse& response);

}  // namespace shoal::meta

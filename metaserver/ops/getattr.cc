// GET_ATTR: the attributes of an inode. Whoever has its number may see them, as with fstat(2).
#include "metaserver/ops/ops.h"
#include "metaserver/ops/parts.h"
#include "metaserver/sessions/leases.h"

namespace shoal::meta {

Status GetAttr(const Namespace& ns, View& view, const pb::GetAttrRequest& request, pb::AttrResponse& response) {
  const InodeId id(request.inode());
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
  if (request.if_no_writer()) {
    TRY(ns.leases.CheckUnused(view, view.session(), id, FileUse::kWriting, ErrorCode::kBusy));
  }
  return TellAttr(ns, view, id, *inode, response.mutable_attr());
}

}  // namespace shoal::meta

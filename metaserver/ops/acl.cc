// ACLs, which are read and set as xattrs.
#include "common/cluster/acl.h"

#include <sys/stat.h>

#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/file_flags.h"
#include "metaserver/namespace/xattrs.h"
#include "metaserver/ops/ops.h"
#include "metaserver/ops/parts.h"

namespace shoal::meta {

Status GetAcl(View& view, const pb::GetXattrRequest& request, pb::GetXattrResponse& response) {
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, InodeId(request.inode())));
  const std::string& acl = request.name() == kAccessAcl ? inode->access_acl() : inode->default_acl();
  if (acl.empty()) return Fail(ErrorCode::kNoData);
  response.set_value(acl);
  return {};
}

Status SetAcl(View& view, InodeId id, const std::string& name, const std::string& value, pb::AttrResponse& response) {
  const bool access = name == kAccessAcl, none = RemovesAcl(value);
  if (!none) {
    TRY(CheckAcl(value));
  }
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
  if (S_ISLNK(inode->mode())) return Fail(ErrorCode::kNotSupported, "a symbolic link has no ACL");
  if (!access && !none && !S_ISDIR(inode->mode()))
    return Fail(ErrorCode::kAccessDenied, "only directories have a default ACL");
  TRY(CheckFlags(view, id, *inode, FS_IMMUTABLE_FL | FS_APPEND_FL));
  if (!MayActAsOwner(view.caller(), *inode)) return Fail(ErrorCode::kNotPermitted, "only the owner may change the ACL");
  // No change, as on ext4; but an access ACL always sets the mode.
  const std::string& now = access ? inode->access_acl() : inode->default_acl();
  if (none ? now.empty() : !access && value == now)
    return FillAttrAndXattrs(view, view.caller(), id, *inode, response.mutable_attr());
  pb::InodeRecord* changed = view.MutableInode(id);
  if (!access) {
    changed->set_default_acl(none ? "" : value);
  } else if (none) {
    changed->clear_access_acl();
  } else {
    ModeAndAcl after = AfterSettingAcl(changed->mode(), value);
    changed->set_mode(after.mode);
    changed->set_access_acl(std::move(after.acl));
    if (!MaySetGroupId(view.caller(), *changed)) changed->set_mode(changed->mode() & ~S_ISGID);
  }
  TouchChanged(view, changed);
  return FillAttrAndXattrs(view, view.caller(), id, *changed, response.mutable_attr());
}

}  // namespace shoal::meta

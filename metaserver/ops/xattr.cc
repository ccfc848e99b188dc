// GET_XATTR, SET_XATTR, LIST_XATTR, REMOVE_XATTR. All of an inode's stand in one record.
#include <linux/capability.h>
#include <sys/stat.h>

#include "common/base/limits.h"
#include "common/cluster/acl.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/file_flags.h"
#include "metaserver/namespace/xattrs.h"
#include "metaserver/ops/ops.h"
#include "metaserver/ops/parts.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {
namespace {

constexpr uint32_t kCreateOnly = 1, kReplaceOnly = 2;
constexpr size_t kMaxRecord = 256 << 10;  // bytes of all names and values of an inode

bool HasPrefix(std::string_view name, std::string_view prefix) { return name.starts_with(prefix); }

Status CheckXattrName(std::string_view name) {
  if (name.empty() || name.size() > kMaxXattrName)
    return Fail(ErrorCode::kRange, "the name of an extended attribute must have 1 to 255 bytes");
  for (std::string_view prefix : {"user.", "trusted.", "security."}) {
    if (!HasPrefix(name, prefix)) continue;
    if (name.size() == prefix.size()) return Fail(ErrorCode::kInvalidArgument, "the extended attribute has no name");
    return {};
  }
  return Fail(ErrorCode::kNotSupported,
              "only extended attributes user.*, trusted.*, security.* and ACLs are supported");
}

Result<const pb::XattrsRecord*> Read(View& view, InodeId id, const pb::InodeRecord& inode) {
  if (!inode.has_xattrs()) return nullptr;
  return view.GetXattrs(id);
}

int Find(const pb::XattrsRecord* xattrs, std::string_view name) {
  if (!xattrs) return -1;
  for (int i = 0; i < xattrs->xattrs_size(); ++i) {
    if (xattrs->xattrs(i).name() == name) return i;
  }
  return -1;
}

Status CheckRoom(const pb::XattrsRecord* xattrs, int replaced, std::string_view name, std::string_view value) {
  size_t bytes = name.size() + value.size(), names = name.size() + 1;
  for (int i = 0; xattrs && i < xattrs->xattrs_size(); ++i) {
    if (i == replaced) continue;
    bytes += xattrs->xattrs(i).name().size() + xattrs->xattrs(i).value().size();
    names += xattrs->xattrs(i).name().size() + 1;
  }
  if (bytes > kMaxRecord || names > kMaxXattrList) {
    return Fail(ErrorCode::kNoSpace, "the extended attributes of an inode can have at most 256 KiB");
  }
  return {};
}

Status Put(View& view, const pb::InodeRecord& inode, const pb::SetXattrRequest& request, pb::AttrResponse& response) {
  const InodeId id(request.inode());
  TRY_ASSIGN(const pb::XattrsRecord* xattrs, Read(view, id, inode));
  int place = Find(xattrs, request.name());
  if (place >= 0 && (request.flags() & kCreateOnly)) return Fail(ErrorCode::kExists);
  if (place < 0 && (request.flags() & kReplaceOnly)) return Fail(ErrorCode::kNoData);
  if (place >= 0 && xattrs->xattrs(place).value() == request.value()) {  // no change, as on ext4
    return FillAttrAndXattrs(view, view.caller(), id, inode, response.mutable_attr());
  }
  TRY(CheckRoom(xattrs, place, request.name(), request.value()));
  auto* changed = xattrs ? view.Mutable<pb::XattrsRecord>(XattrsKey(id)) : view.Put<pb::XattrsRecord>(XattrsKey(id));
  auto* one = place >= 0 ? changed->mutable_xattrs(place) : changed->add_xattrs();
  one->set_name(request.name());
  one->set_value(request.value());
  pb::InodeRecord* record = view.MutableInode(id);
  record->set_has_xattrs(true);
  TouchChanged(view, record);
  return FillAttrAndXattrs(view, view.caller(), id, *record, response.mutable_attr());
}

Status Drop(View& view, InodeId id, const pb::InodeRecord& inode, std::string_view name, pb::AttrResponse& response) {
  TRY_ASSIGN(const pb::XattrsRecord* xattrs, Read(view, id, inode));
  int place = Find(xattrs, name);
  if (place < 0) return Fail(ErrorCode::kNoData);
  pb::InodeRecord* record = view.MutableInode(id);
  if (xattrs->xattrs_size() == 1) {
    view.Delete(XattrsKey(id));
    record->set_has_xattrs(false);
  } else {
    view.Mutable<pb::XattrsRecord>(XattrsKey(id))->mutable_xattrs()->DeleteSubrange(place, 1);
  }
  TouchChanged(view, record);
  return FillAttrAndXattrs(view, view.caller(), id, *record, response.mutable_attr());
}

Status SetFlags(View& view, const pb::SetXattrRequest& request, pb::AttrResponse& response) {
  const InodeId id(request.inode());
  const std::optional<uint32_t> flags = ParseFlags(request.value());
  if (!flags) return Fail(ErrorCode::kInvalidArgument);
  if (*flags & ~kKnownFlags) return Fail(ErrorCode::kNotSupported, "files can only be immutable or append-only");
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
  if (!MayActAsOwner(view.caller(), *inode)) return Fail(ErrorCode::kNotPermitted, "only the owner can change flags");
  TRY_ASSIGN(const uint32_t now, FlagsOf(view, id, *inode));
  if (*flags != now && !IsCapable(view.caller(), CAP_LINUX_IMMUTABLE))
    return Fail(ErrorCode::kNotPermitted, "only the superuser can change these flags");
  if (*flags) return Put(view, *inode, request, response);
  if (now) return Drop(view, id, *inode, request.name(), response);
  return FillAttrAndXattrs(view, view.caller(), id, *inode, response.mutable_attr());
}

// The holder of the exclusive lease may have changed attributes early, and must tell of that first.
Status HearHolder(const Namespace& ns, View& view, InodeId id) {
  return view.again() || view.snapshot() ? Status() : ns.leases.TellLater(view, view.session(), {id});
}

// A late request must not undo what others have done since its client lost the lease.
Status PrepareXattrChange(const Namespace& ns, View& view, InodeId id, uint64_t change) {
  TRY(HearHolder(ns, view, id));
  if (!view.caller().late()) return {};
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
  return CheckUnchanged(view, *inode, change);
}

}  // namespace

Status GetXattr(const Namespace& ns, View& view, const pb::GetXattrRequest& request, pb::GetXattrResponse& response) {
  const InodeId id(request.inode());
  if (IsAclName(request.name()) || HasPrefix(request.name(), "user.")) {  // no others are changed early
    TRY(HearHolder(ns, view, id));
  }
  if (IsAclName(request.name())) return GetAcl(view, request, response);
  if (request.name() == kFlagsXattr) {
    TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
    TRY_ASSIGN(const uint32_t flags, FlagsOf(view, id, *inode));
    response.set_value(FlagsValue(flags));
    return {};
  }
  TRY(CheckXattrName(request.name()));
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
  TRY(CheckXattrAccess(view.caller(), *inode, request.name(), false));
  TRY_ASSIGN(const pb::XattrsRecord* xattrs, Read(view, id, *inode));
  int place = Find(xattrs, request.name());
  if (place < 0) return Fail(ErrorCode::kNoData);
  response.set_value(xattrs->xattrs(place).value());
  return {};
}

Status SetXattr(const Namespace& ns, View& view, const pb::SetXattrRequest& request, pb::AttrResponse& response) {
  TRY(PrepareXattrChange(ns, view, InodeId(request.inode()), request.change()));
  if (IsAclName(request.name()))
    return SetAcl(view, InodeId(request.inode()), request.name(), request.value(), response);
  if (request.name() == kFlagsXattr) return SetFlags(view, request, response);
  const InodeId id(request.inode());
  TRY(CheckXattrName(request.name()));
  if (request.flags() & ~(kCreateOnly | kReplaceOnly)) return Fail(ErrorCode::kInvalidArgument);
  if (request.value().size() > kMaxXattrValue)
    return Fail(ErrorCode::kListTooBig, "the value of an extended attribute can have at most 64 KiB");
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
  TRY(CheckFlags(view, id, *inode, FS_IMMUTABLE_FL | FS_APPEND_FL));
  TRY(CheckXattrAccess(view.caller(), *inode, request.name(), true));
  return Put(view, *inode, request, response);
}

Status ListXattr(const Namespace& ns, View& view, const pb::ListXattrRequest& request,
                 pb::ListXattrResponse& response) {
  const InodeId id(request.inode());
  TRY(HearHolder(ns, view, id));
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
  if (!inode->access_acl().empty()) response.add_names(std::string(kAccessAcl));
  if (!inode->default_acl().empty()) response.add_names(std::string(kDefaultAcl));
  TRY_ASSIGN(const pb::XattrsRecord* xattrs, Read(view, id, *inode));
  if (!xattrs) return {};
  const bool trusted = IsCapable(view.caller(), CAP_SYS_ADMIN);
  for (const auto& one : xattrs->xattrs()) {
    if ((HasPrefix(one.name(), "trusted.") && !trusted) || one.name() == kFlagsXattr) continue;
    response.add_names(one.name());
  }
  return {};
}

Status RemoveXattr(const Namespace& ns, View& view, const pb::RemoveXattrRequest& request, pb::AttrResponse& response) {
  TRY(PrepareXattrChange(ns, view, InodeId(request.inode()), request.change()));
  if (IsAclName(request.name())) return SetAcl(view, InodeId(request.inode()), request.name(), "", response);
  const InodeId id(request.inode());
  TRY(CheckXattrName(request.name()));
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
  TRY(CheckFlags(view, id, *inode, FS_IMMUTABLE_FL | FS_APPEND_FL));
  // A kernel removes the capability before a write, and no caller of such a key has the privilege for that.
  const bool as_writer = request.name() == kCapabilityXattr && view.caller().squashed() &&
                         ns.sessions.CheckOpened(view.caller(), id, *inode, kWrite).has_value();
  TRY(as_writer ? Status() : CheckXattrAccess(view.caller(), *inode, request.name(), true));
  return Drop(view, id, *inode, request.name(), response);
}

}  // namespace shoal::meta

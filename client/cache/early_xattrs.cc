// Asynchronous changes to ACLs and user.* extended attributes: the client predicts the result and returns at once.
#include <sys/stat.h>
#include <sys/xattr.h>

#include "client/base/xattrs.h"
#include "client/cache/early.h"
#include "common/base/limits.h"
#include "common/cluster/acl.h"

namespace shoal::client {
namespace {

// The predicted result of a request on the metaserver, except for ctime and the change counter.
struct XattrOutcome {
  Attr attr;
  bool changed = true;
};

// Predicts the result of setting or removing an ACL, mirroring metaserver/ops/acl.cc. Returns nothing if the request
// may fail or its result is unknown.
std::optional<XattrOutcome> PredictAcl(const Attr& known, const Cred& cred, std::string_view name,
                                       std::string_view value) {
  const bool access = name == kAccessAcl, removes = RemovesAcl(value);
  const std::optional<std::string_view> before = AclOf(known, name);
  if (!before || S_ISLNK(known.mode) || (cred.uid != 0 && cred.uid != known.uid)) return std::nullopt;
  if (!removes && (value.size() > kCachedXattrBytes || !CheckAcl(value) || !(access || S_ISDIR(known.mode))))
    return std::nullopt;
  XattrOutcome outcome{known};
  if (removes) {
    outcome.changed = !before->empty();
    PutAcl(outcome.attr, name, {});
  } else if (!access) {
    outcome.changed = value != *before;
    PutAcl(outcome.attr, name, value);
  } else {
    if ((known.mode & S_ISGID) && !IsMember(cred, known.gid)) return std::nullopt;
    const ModeAndAcl after = AfterSettingAcl(known.mode, value);
    outcome.attr.mode = after.mode;
    PutAcl(outcome.attr, name, after.acl);
  }
  return outcome;
}

// Predicts the result of setting or removing a user.* attribute, mirroring metaserver/ops/xattr.cc. Returns nothing if
// the request may fail. It may if some existing value is not cached: the inode's attributes could exceed their size
// limit.
std::optional<XattrOutcome> PredictUserXattr(const Attr& known, const Cred& cred, std::string_view name,
                                             std::optional<std::string_view> value, uint32_t flags) {
  constexpr std::string_view kUserSpace = "user.";
  const bool valid = name.starts_with(kUserSpace) && name.size() > kUserSpace.size() && name.size() <= kMaxXattrName;
  const bool may = S_ISREG(known.mode) || (S_ISDIR(known.mode) && !(known.mode & S_ISVTX));
  const XattrList& list = *XattrsOf(known);
  if (!valid || !may || list.partial || !MayAccess(known, cred, W_OK)) return std::nullopt;
  size_t bytes = name.size() + (value ? value->size() : 0);
  for (const XattrList::One& one : list.all) {
    if (!one.value) return std::nullopt;
    if (one.name != name) bytes += one.name.size() + one.value->size();
  }
  const XattrList::One* before = list.Find(name);
  const uint32_t harmless = before ? XATTR_REPLACE : XATTR_CREATE;
  if (bytes > kCachedXattrBytes || std::ssize(list.all) >= kCachedXattrs || (flags & ~harmless) || (!value && !before))
    return std::nullopt;
  XattrOutcome outcome{known, !before || !value || *before->value != *value};
  PutXattr(outcome.attr, name, value);
  return outcome;
}

}  // namespace

template <typename Request>
bool AsyncOperations::ChangeXattr(const Cred& cred, pb::Method method, Request& request,
                                  std::optional<std::string_view> value, uint32_t flags) {
  const Attr* known = core_.session.MayCallEarly() ? OwnInode(cred, InodeId(request.inode())) : nullptr;
  if (!known) return false;
  std::optional<XattrOutcome> outcome = IsAclName(request.name())
                                            ? PredictAcl(*known, cred, request.name(), value.value_or(""))
                                            : PredictUserXattr(*known, cred, request.name(), value, flags);
  if (!outcome) return false;
  if (!outcome->changed) return true;
  const int64_t now = core_.session.Clock();
  Attr& attr = outcome->attr;
  attr.ctime_ns = now;
  ++attr.change;
  request.set_change(known->change);
  Attr before = *known;
  ChangedTo(attr);
  calls_.Tell<pb::AttrResponse>(method, std::move(request), cred, now, {attr}, std::move(before));
  return true;
}

bool AsyncOperations::SetXattr(const Cred& cred, pb::SetXattrRequest& request) {
  // `cp -a` sets the mode through an ACL that holds only permission bits. Send that as a chmod.
  const Attr* known = request.name() == kAccessAcl ? OwnInode(cred, InodeId(request.inode())) : nullptr;
  if (known && !S_ISLNK(known->mode) && !XattrsOf(*known)->Find(kAccessAcl) && CheckAcl(request.value())) {
    const ModeAndAcl after = AfterSettingAcl(known->mode, request.value());
    pb::SetAttrRequest chmod;
    chmod.set_inode(request.inode());
    chmod.set_mode(after.mode & 07777);
    if (after.acl.empty()) return SetAttr(cred, chmod).has_value();
  }
  return ChangeXattr(cred, pb::SET_XATTR, request, std::string_view(request.value()), request.flags());
}

bool AsyncOperations::RemoveXattr(const Cred& cred, pb::RemoveXattrRequest& request) {
  return ChangeXattr(cred, pb::REMOVE_XATTR, request, std::nullopt, 0);
}

}  // namespace shoal::client

#include "client/base/attr.h"

#include <algorithm>

#include "client/base/xattrs.h"
#include "common/cluster/acl.h"

namespace shoal::client {

bool IsMember(const Cred& cred, uint32_t gid) {
  return cred.uid == 0 || cred.gid == gid || std::ranges::find(cred.groups, gid) != cred.groups.end();
}

bool ModeAllows(const Attr& attr, const Cred& cred, uint32_t access) {
  return ModeGrants({attr.mode, attr.uid, attr.gid}, cred.uid, access, [&] { return IsMember(cred, attr.gid); });
}

bool MayAccess(const Attr& attr, const Cred& cred, uint32_t access) {
  if ((access & W_OK) && !IsUnrestricted(attr)) return false;
  if (!AclDecides({attr.mode, attr.uid, attr.gid}, cred.uid)) return ModeAllows(attr, cred, access);
  const std::optional<std::string_view> acl = AclOf(attr, kAccessAcl);
  if (!acl) return false;
  if (acl->empty()) return ModeAllows(attr, cred, access);
  const Cred& named = cred.InCluster();
  return AclGrants(*acl, named.uid, access, IsMember(cred, attr.gid),
                   [&named](uint32_t gid) { return IsMember(named, gid); });
}

}  // namespace shoal::client

#include "client/base/attr.h"

#include <algorithm>

#include "common/cluster/posix_rules.h"

namespace shoal::client {

bool IsMember(const Cred& cred, uint32_t gid) {
  return cred.uid == 0 || cred.gid == gid || std::ranges::find(cred.groups, gid) != cred.groups.end();
}

bool MayAccess(const Attr& attr, const Cred& cred, uint32_t access) {
  return ModeGrants({attr.mode, attr.uid, attr.gid}, cred.uid, access, [&] { return IsMember(cred, attr.gid); });
}

}  // namespace shoal::client

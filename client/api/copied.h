// What a copy of a file takes over from its original, whoever copies.
#pragma once

#include <sys/stat.h>

#include <string_view>

#include "client/base/attr.h"

namespace shoal::client {

// What servers and the system keep for themselves is not copied.
inline bool IsCopiedXattr(std::string_view name) {
  return name.starts_with("user.") || name.starts_with("system.posix_acl_");
}

// `self`: the user who copies.
inline AttrChange AttributesOfCopy(const Attr& original, uint32_t self) {
  AttrChange change;
  if (self == 0) {
    change.uid = original.uid;
    change.gid = original.gid;
  }
  // Without the owner a set-user-ID bit would mean somebody else.
  const uint32_t lost = self != 0 && original.uid != self ? S_ISUID | S_ISGID : 0;
  if (!S_ISLNK(original.mode)) change.mode = original.mode & 07777 & ~lost;
  change.atime_ns = original.atime_ns;
  change.mtime_ns = original.mtime_ns;
  return change;
}

}  // namespace shoal::client

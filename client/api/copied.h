// What a copy of a file takes over from its original, whoever copies: the API's CopyTree (copy_tree.cc), or `shoal cp`
// (tools/cli/files/copier.h). These differ in their walks. The first makes a new tree within one cluster, on the
// engine's loop; the second merges into what exists, between any two file systems, on threads, and can be resumed.
#pragma once

#include <sys/stat.h>

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/base/attr.h"

namespace shoal::client {

// Until a copy is whole and gets the original's mode, only who makes it may use it.
inline constexpr uint32_t kUnfinishedFileMode = 0600;
inline constexpr uint32_t kUnfinishedDirectoryMode = 0700;

// Extended attributes: names and values.
using Xattrs = std::vector<std::pair<std::string, std::string>>;

inline bool HasXattrsToCopy(const Attr& original) { return !original.no_xattrs && !S_ISLNK(original.mode); }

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

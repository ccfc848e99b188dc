// The inode flags of chattr(1). Clients and the metaserver treat them as an extended attribute, so the names of an
// inode's attributes (Attr.no_xattrs, Attr.xattrs) also show whether it has flags.
#pragma once

#include <linux/fs.h>

#include <cstdint>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>

namespace shoal {

// The extended attribute that holds the chattr flags. Its name is outside the namespaces of xattr(7), such as "user.",
// so it does not clash with the attributes that programs set.
inline constexpr std::string_view kFlagsXattr = "shoal.flags";
// What setcap(8) sets. A file loses it when its content or owner changes.
inline constexpr std::string_view kCapabilityXattr = "security.capability";
inline constexpr uint32_t kKnownFlags = FS_IMMUTABLE_FL | FS_APPEND_FL;

inline std::string FlagsValue(uint32_t flags) { return {reinterpret_cast<const char*>(&flags), sizeof flags}; }
inline std::optional<uint32_t> ParseFlags(std::string_view value) {
  uint32_t flags = 0;
  if (value.size() != sizeof flags) return std::nullopt;
  std::memcpy(&flags, value.data(), sizeof flags);
  return flags;
}

}  // namespace shoal

// What the S3 gateway and the CSI driver keep in the file system, as far as the file system treats it specially.
#pragma once

#include <algorithm>
#include <string_view>

namespace shoal {

// Pinned attributes are the settings of a bucket or a volume. listxattr(2) leaves them out, so that programs that copy
// one directory onto another neither carry nor remove them. They can be read and changed by name.
inline bool IsPinnedXattr(std::string_view name) {
  constexpr std::string_view kPinned[] = {
      "user.shoal-csi",          "user.shoal.s3.acl",    "user.shoal.s3.cors",         "user.shoal.s3.lifecycle",
      "user.shoal.s3.ownership", "user.shoal.s3.policy", "user.shoal.s3.X-Amz-Tagging"};
  return std::ranges::count(kPinned, name) > 0;
}

inline constexpr std::string_view kBucketBackupXattr = "user.shoal.s3.backup";

// The gateway sets these unasked: the backup of a bucket's settings, and the empty ACL of one that a mount has made.
inline bool IsDerivedByGateway(std::string_view name, std::string_view value) {
  return name == kBucketBackupXattr || (name == "user.shoal.s3.acl" && value == "{}");
}

// A setting that somebody has asked for.
inline bool IsChosenSetting(std::string_view name, std::string_view value) {
  return IsPinnedXattr(name) && !IsDerivedByGateway(name, value);
}

// These say since when a directory has had its path. A rename empties them.
inline bool IsPlaceXattr(std::string_view name) {
  return name == "user.shoal.s3.made" || name == "user.shoal.s3.arrived";
}

// The gateway's own directories have this name. Change feeds leave them out.
inline constexpr std::string_view kGatewayDirectory = ".shoal-s3";

}  // namespace shoal

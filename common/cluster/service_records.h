// The extended attributes and directories of the S3 gateway and the CSI driver that the file system treats specially.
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

// Returns whether the S3 gateway has set this attribute by itself: the backup of a bucket's settings, or the empty ACL
// of a bucket that was made through a mount.
inline bool IsDerivedByGateway(std::string_view name, std::string_view value) {
  return name == kBucketBackupXattr || (name == "user.shoal.s3.acl" && value == "{}");
}

// Returns whether this attribute is a bucket or volume setting that a user has chosen, rather than one that the S3
// gateway set by itself.
inline bool IsChosenSetting(std::string_view name, std::string_view value) {
  return IsPinnedXattr(name) && !IsDerivedByGateway(name, value);
}

// Returns whether `name` is an extended attribute in which the S3 gateway records when a directory got its current
// path. Renaming the directory clears the values of these attributes.
inline bool IsPlaceXattr(std::string_view name) {
  return name == "user.shoal.s3.made" || name == "user.shoal.s3.arrived";
}

// The name of the S3 gateway's internal directories. Change feeds leave them out, unless asked for a path in one.
inline constexpr std::string_view kGatewayDirectory = ".shoal-s3";

}  // namespace shoal

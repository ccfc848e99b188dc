// POSIX ACLs as text, and as the kernel has them in extended attributes.
#pragma once

#include <string>
#include <string_view>

#include "common/base/result.h"
#include "common/cluster/acl.h"

namespace shoal::api_internal {

// The value of an ACL's attribute, an entry a line: "user:1000:r--" and a newline.
Result<std::string> AclToText(std::string_view value);
// What the permission bits say as an ACL.
std::string ModeToAclText(uint32_t mode);
// Entries are separated by newlines or commas; permissions may lack their "-". kInvalidArgument names the entry that is
// none. Whether they make a valid ACL is for the metaserver to say.
Result<std::string> AclFromText(std::string_view text);

}  // namespace shoal::api_internal

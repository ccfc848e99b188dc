// Converts POSIX ACLs between text and the kernel's extended attribute format.
#pragma once

#include <string>
#include <string_view>

#include "common/base/result.h"
#include "common/cluster/acl.h"

namespace shoal::api_internal {

// Converts an ACL attribute's value to text, with one newline-terminated entry per line, such as "user:1000:r--".
Result<std::string> AclToText(std::string_view value);
// Returns the text of the ACL that is equivalent to the permission bits of `mode`.
std::string ModeToAclText(uint32_t mode);
// Converts text to an ACL attribute's value. Entries are separated by newlines or commas, and permissions may omit "-".
// Returns kInvalidArgument for a malformed entry. The metaserver checks whether the ACL as a whole is valid.
Result<std::string> AclFromText(std::string_view text);

}  // namespace shoal::api_internal

// Formats and parses the rights of a client key.
#pragma once

#include <string>

#include "common/base/result.h"
#include "common/proto/keys.pb.h"

namespace shoal::cli {

inline constexpr const char* kMonitorRights = "monitoring only";

// Describes `rights`, as in "read-only, as user 1000 (group 1000)" or "read and write, as any user, in /team only".
// `root` is the path of the directory to which the key is confined, or empty if that was deleted.
std::string RightsText(const pb::ClientRights& rights, const std::string& root);

// Returns true if the key is neither revoked nor expired.
bool IsValid(const pb::ClientKeyRecord& key, int64_t now_ns);

// Parses USER[:GROUP], each a name or a number, into `rights` as the identity for all of the key's requests. Without
// GROUP, the user's groups are looked up on this machine. A user who is unknown here gets a gid equal to the uid.
Status ParseSquash(const std::string& text, pb::ClientRights* rights);

}  // namespace shoal::cli

// How the rights of a client key look to people.
#pragma once

#include <string>

#include "common/base/result.h"
#include "common/proto/keys.pb.h"

namespace shoal::cli {

inline constexpr const char* kMonitorRights = "monitoring only";

// "read-only, as user 1000 (group 1000)", "read and write, as any user, in /team only". `root`: the path of the key's
// root; empty: it is gone.
std::string RightsText(const pb::ClientRights& rights, const std::string& root);

// Whether the key counts: it was not revoked, and has not expired.
bool IsValid(const pb::ClientKeyRecord& key, int64_t now_ns);

// USER[:GROUP], each a name or a number, into `rights`. Without a group this machine says which ones the user has; a
// user whom it does not know has the group of his own number.
Status ParseSquash(const std::string& text, pb::ClientRights* rights);

}  // namespace shoal::cli

// Keys that a mount lends to its users, so that their commands can talk to the cluster (ClientRights.lender).
//
// Such a key acts as one user, within the mounted directory, and never allows more than the mount's own key. It is not
// stored: it is valid only while the mount's session lasts, and only from the mount's address.
#pragma once

#include "common/proto/areas.pb.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {

// The serial number of all keys lent by mounts that use the cluster's own key. No client key gets this number.
inline constexpr uint32_t kSerialOfClusterLoans = UINT32_MAX;

// Returns the rights of the key that a mount lends to the request's user. `lender`: the mount's rights; null for the
// cluster's key. Requires that the mount key's user mapping (Squash) has been applied to the request's caller.
Result<pb::ClientRights> RightsOfLoan(const pb::ClientRights* lender, const pb::LendKeyRequest& request);

// Checks that the connection's key, lent by a mount, is still valid. Fails with kAccessDenied, or with kNotReady while
// that mount is not connected.
Status CheckLoan(const Sessions& sessions, const Connection& connection);

// Returns whether the session belongs to the key with these rights. Keys lent by mounts share serial numbers, so for
// them the lender, user and expiry must match too.
bool IsSessionOf(const Session& session, const pb::ClientRights& rights);

}  // namespace shoal::meta

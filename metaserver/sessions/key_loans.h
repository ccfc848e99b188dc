// Keys that a mount lends to its users, so that their commands can talk to the cluster (ClientRights.lender).
//
// Such a key acts as one user, within the mounted directory, and never allows more than the mount's own key. It has no
// record: it counts while the mount's session lasts, and only from the mount's address.
#pragma once

#include "common/proto/areas.pb.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {

// The serial number of what a mount with the cluster's key lends. No client key gets it.
inline constexpr uint32_t kSerialOfClusterLoans = UINT32_MAX;

// `lender`: the rights of the mount; null for the cluster's key. The request's caller has passed Squash.
Result<pb::ClientRights> RightsOfLoan(const pb::ClientRights* lender, const pb::LendKeyRequest& request);

// Whether the lent key of this connection counts now. kAccessDenied; kNotReady while the mount is not connected.
Status CheckLoan(const Sessions& sessions, const Connection& connection);

// Whether a session is that of a client with these rights. Lent keys share their serial number with others.
bool IsSessionOf(const Session& session, const pb::ClientRights& rights);

}  // namespace shoal::meta

// Identifies the client that a request comes from, even if another chunkserver has forwarded the request.
#pragma once

#include "chunkserver/replica/requester.h"
#include "common/proto/chunk.pb.h"
#include "common/rpc/rpc.h"

namespace shoal {

// Returns the client on whose behalf a request runs. A direct client is identified by its connection and by the user
// that it names in `origin`, so each user counts as a separate client of that machine. The other fields of `origin` are
// trusted only if the peer is a chunkserver.
Requester RequesterOf(const Connection& connection, const pb::Origin& origin = pb::Origin::default_instance());
pb::Origin OriginOf(const Requester& requester);

}  // namespace shoal

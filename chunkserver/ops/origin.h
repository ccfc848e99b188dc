// Who is behind a request, also when another chunkserver has passed it on.
#pragma once

#include "chunkserver/replica/requester.h"
#include "common/proto/chunk.pb.h"
#include "common/rpc/rpc.h"

namespace shoal {

// A client is known by its connection, and each user that it names in `origin` counts as a client of that machine. Only
// a chunkserver is believed when it names the rest of `origin`.
Requester RequesterOf(const Connection& connection, const pb::Origin& origin = pb::Origin::default_instance());
pb::Origin OriginOf(const Requester& requester);

}  // namespace shoal

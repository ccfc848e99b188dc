// Identifies the client that a request comes from, even if another chunkserver has forwarded the request.
#pragma once

#include "chunkserver/replica/requester.h"
#include "common/proto/chunk.pb.h"
#include "common/rpc/rpc.h"

namespace shoal {

// Returns the client on whose behalf a request runs, for sharing the disk fairly. If a chunkserver has forwarded the
// request, that is the client named in `origin`. A client that connects directly is identified by its connection and
// `origin.user()`, so each of its users gets a separate share; the rest of its `origin` is ignored. The metaserver's
// requests get the default Requester.
Requester RequesterOf(const Connection& connection, const pb::Origin& origin = pb::Origin::default_instance());
pb::Origin OriginOf(const Requester& requester);

}  // namespace shoal

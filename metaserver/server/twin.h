// Detects whether a copy of this metaserver's data directory is running on another machine, such as a cloned VM.
#pragma once

#include "metaserver/db/options.h"

namespace shoal::meta {

// Whether the metaserver that calls ExpectNoTwin is still starting, or already takes part in replication.
enum class MemberStage { kStarting, kRunning };

// Checks that no other process acts as this member of the metaserver group, since two such processes could acknowledge
// or vote twice. Fails if another process answers as this member at its recorded address or, with kStarting, if the
// other members keep hearing from this member. Succeeds without asking if the recorded address belongs to this machine.
// Blocks for seconds, so don't call it on an event loop.
Status ExpectNoTwin(EventLoop& loop, const MetaServerOptions& options, const RpcContext& own, MemberStage stage);

}  // namespace shoal::meta

// Finds out whether a copy of a member's directory runs on another machine, as in a cloned virtual machine.
#pragma once

#include "metaserver/db/options.h"

namespace shoal::meta {

// Whether the member that asks takes part in the group yet.
enum class MemberStage { kStarting, kRunning };

// Two processes that spoke as one member could acknowledge or vote twice. Fails if another process answers as this
// member at its address, or, before the start, if the other members keep hearing from this member. A member whose
// address is an IP address of this machine asks nobody. On a plain thread; it blocks for seconds.
Status ExpectNoTwin(EventLoop& loop, const MetaServerOptions& options, const RpcContext& own, MemberStage stage);

}  // namespace shoal::meta

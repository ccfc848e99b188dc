// A metaserver in reserve has no metadata, and waits until standbys are enabled in its cluster.
#pragma once

#include <functional>
#include <string>

#include "metaserver/db/options.h"

namespace shoal::meta {

// Blocks until the metaserver should start as usual: it has metadata, or another metaserver answers that has standbys
// enabled, or it has served a cluster before and nobody answers, or it can't listen (startup then reports the error).
// Calls `waits` whenever the reason for waiting changes. Updates `options.key` if the key is rotated. Meanwhile refuses
// connections with kNotReady, which tells `shoal setup` that it is waiting. Must not run on an event loop.
void WaitInReserve(MetaServerOptions& options, const std::function<void(const std::string&)>& waits);

}  // namespace shoal::meta

// A metaserver in reserve: it has no metadata, and waits until its cluster takes standbys.
#pragma once

#include <functional>
#include <string>

#include "metaserver/db/options.h"

namespace shoal::meta {

// Returns when the metaserver should start as usual: it has metadata, or a metaserver at `join` has standbys, or it
// was a member before and nobody answers, which the start then explains. Calls `waits` whenever its reason to wait
// changes. Follows a rotation of the key. Meanwhile it turns visitors away with kNotReady, by which `shoal setup` knows
// that it waits. On a plain thread.
void WaitInReserve(MetaServerOptions& options, const std::function<void(const std::string&)>& waits);

}  // namespace shoal::meta

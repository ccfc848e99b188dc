// Which versions of the protocol between primary and standby metaservers work together.
#pragma once

#include <cstdint>

namespace shoal::meta::standby {

// Returns the version of the protocol between primary and standbys. A release raises it if it changes their messages or
// the format of the replicated log, and must still work with the previous version. A new feature of the metadata raises
// kFeatureLevel instead.
uint32_t ProtocolVersion();

inline bool WorksWith(uint32_t other) { return other + 1 >= ProtocolVersion() && other <= ProtocolVersion() + 1; }

}  // namespace shoal::meta::standby

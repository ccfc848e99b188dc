// Which versions of the protocol between primary and standby metaservers work together.
#pragma once

#include <cstdint>

namespace shoal::meta::standby {

// Returns the version of the protocol between primary and standby metaservers. A release that changes their messages or
// the replicated log's format raises it, and must still work with the previous version. A release that only adds a
// feature to the stored metadata raises kFeatureLevel instead.
uint32_t ProtocolVersion();

inline bool WorksWith(uint32_t other) { return other + 1 >= ProtocolVersion() && other <= ProtocolVersion() + 1; }

}  // namespace shoal::meta::standby

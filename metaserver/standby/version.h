// Which versions of the members' protocol work together.
#pragma once

#include <cstdint>

namespace shoal::meta::standby {

// Raised by a release that changes what members tell each other, or what stands in a group. That release must still
// work with members of the number before. A new feature of the metadata raises kFeatureLevel instead.
uint32_t ProtocolVersion();

inline bool WorksWith(uint32_t other) { return other + 1 >= ProtocolVersion() && other <= ProtocolVersion() + 1; }

}  // namespace shoal::meta::standby

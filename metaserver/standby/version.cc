#include "metaserver/standby/version.h"

// Tests imitate a later release by building with a higher SHOAL_STANDBY_PROTOCOL.
#ifndef SHOAL_STANDBY_PROTOCOL
#define SHOAL_STANDBY_PROTOCOL 2
#endif

namespace shoal::meta::standby {

uint32_t ProtocolVersion() { return SHOAL_STANDBY_PROTOCOL; }

}  // namespace shoal::meta::standby

#include "metaserver/standby/version.h"

// Tests build later releases by raising it.
#ifndef SHOAL_STANDBY_PROTOCOL
#define SHOAL_STANDBY_PROTOCOL 2
#endif

namespace shoal::meta::standby {

uint32_t ProtocolVersion() { return SHOAL_STANDBY_PROTOCOL; }

}  // namespace shoal::meta::standby

// The refusal that programs of different wire versions give each other.
#pragma once

#include <string>

#include "common/rpc/rpc.h"

namespace shoal {

// One end of a connection, as it has described itself in the handshake. A plain value.
struct WireEnd {
  pb::Role role = pb::ROLE_NONE;
  std::string name;
  std::string host;     // empty: not known
  std::string release;  // programs of wire version 1 tell none
  uint32_t wire_version = 0;
};

// Fails with kNotSupported and the reason kOtherWireVersion unless both ends have the same wire version. The message
// names both ends, their releases and the next step, so it suits the logs and the users of either end.
Status CompareWireVersions(const WireEnd& client, const WireEnd& server);

}  // namespace shoal

// Where others are told to find a chunkserver.
#pragma once

#include <string>
#include <vector>

#include "common/rpc/rpc.h"

namespace shoal {

// Those that an operator has set (port 0: the one on which it listens). Else where it listens; if that is every address
// of its machine, the one from which it reaches the metaserver, `local_host`.
std::string AdvertisedAddress(const std::vector<Address>& set, const Address& listening, const std::string& local_host);

// The `local_host` for that, of a connection to the metaserver at `metaserver`. Debian's /etc/hosts gives a machine's
// own name a loopback address, so if that name has led to one, others are told the name.
std::string OwnHost(const std::string& local_host, const std::string& metaserver);

}  // namespace shoal

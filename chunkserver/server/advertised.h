// Chooses the address that a chunkserver advertises to the rest of the cluster.
#pragma once

#include <string>
#include <vector>

#include "common/rpc/rpc.h"

namespace shoal {

// Returns the addresses that the operator has configured (`set`), comma-separated, with port 0 replaced by the
// listening port. If there are none, returns the listening address. If that is a wildcard, its host is replaced by
// `local_host`, the address from which this server reaches the metaserver.
std::string AdvertisedAddress(const std::vector<Address>& set, const Address& listening, const std::string& local_host);

// Returns the host to pass to AdvertisedAddress, given the local address of a connection to the host `metaserver`. That
// is normally `local_host`. But Debian's /etc/hosts maps a machine's own name to a loopback address, which other
// machines can't use. So if a host name other than localhost has led to a loopback connection, returns that name.
std::string OwnHost(const std::string& local_host, const std::string& metaserver);

}  // namespace shoal

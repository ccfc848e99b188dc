#include "chunkserver/server/advertised.h"

#include "common/cluster/contact.h"
#include "common/rpc/resolver.h"

namespace shoal {

std::string AdvertisedAddress(const std::vector<Address>& set, const Address& listening,
                              const std::string& local_host) {
  std::string all;
  for (Address address : set) {
    if (address.port == 0) address.port = listening.port;
    all += (all.empty() ? "" : ",") + address.ToString();
  }
  if (!all.empty()) return all;
  return Address{IsEveryAddress(listening.host) && !local_host.empty() ? local_host : listening.host, listening.port}
      .ToString();
}

std::string OwnHost(const std::string& local_host, const std::string& metaserver) {
  const bool own_name = IsHostName(metaserver) && !metaserver.contains("localhost") && !metaserver.contains("loopback");
  return own_name && IsLoopback(local_host) ? metaserver : local_host;
}

}  // namespace shoal

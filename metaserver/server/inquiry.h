// What a metaserver that does not serve yet finds out on the network about clusters with its key.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "metaserver/db/options.h"

namespace shoal::meta {

// What is at an address. A plain value.
struct Neighbour {
  Address address;
  bool is_self = false;
  std::string cluster;  // empty: no metaserver with this key and a file system answers there
  bool has_standbys = false, serves = false;
  uint32_t incarnation = 0;      // known of one that has standbys
  std::vector<Address> members;  // likewise
};

// A plain value.
struct Findings {
  std::vector<Neighbour> neighbours;  // each address once, in their order
  std::vector<Visitor> visitors;      // of those that belong to a cluster: the servers, and a few clients
};

// Asks at the addresses, and listens at its own meanwhile, where it turns everybody away. If no metaserver answers, it
// listens until `window` is over, and asks on the machines of metaservers that have come. On a plain thread; it blocks
// for seconds. Errors: those of listening.
Result<Findings> Inquire(EventLoop& loop, const MetaServerOptions& options, const std::vector<Address>& addresses,
                         Duration window);

// A chunkserver of the cluster that has served a later restore of the metadata.
struct Witness {
  std::string name;
  uint32_t incarnation = 0;
};

// Asks the chunkservers at these addresses, as a client does, so that they learn nothing of `own`. On a plain thread;
// it blocks for a second at most.
std::optional<Witness> FindWitness(EventLoop& loop, const RpcContext& own, const std::vector<std::string>& addresses);

// "chunkserver m2 on 10.0.0.2, of cluster UUID,"
std::string Describe(const Visitor& visitor);

}  // namespace shoal::meta

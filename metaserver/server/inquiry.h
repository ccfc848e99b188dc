// Lets a starting metaserver find out over the network which clusters already use its key.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "metaserver/db/options.h"

namespace shoal::meta {

// What Inquire found at one metaserver address.
struct Neighbour {
  Address address;
  bool is_self = false;
  std::string cluster;  // the cluster's UUID; empty if no metaserver with this key and a file system answered
  bool has_standbys = false, serves = false;
  uint32_t incarnation = 0;
  std::vector<Address> members;  // the addresses of its cluster's metaservers; set only if `has_standbys`
};

// The result of Inquire.
struct Findings {
  std::vector<Neighbour> neighbours;  // one per distinct address, in the order asked
  // The peers that tried to connect and belong to some cluster: the servers, and a limited number of clients.
  std::vector<Visitor> visitors;
};

// Asks each of `addresses` which cluster it serves. Meanwhile listens at this metaserver's own address, and records and
// refuses the peers that connect. If no metaserver answers and `window` is not 0, keeps listening until `window` has
// passed, and then asks the hosts of any metaservers that connected. Fails if it can't listen, or if one has another
// wire version. Blocks for seconds, so don't call it on an event loop.
Result<Findings> Inquire(EventLoop& loop, const MetaServerOptions& options, const std::vector<Address>& addresses,
                         Duration window);

// A chunkserver of this cluster that has seen a higher incarnation, that is, a later restore of the metadata.
struct Witness {
  std::string name;
  uint32_t incarnation = 0;
};

// Asks the chunkservers at `addresses` for their incarnation number, which each restore of the metadata raises. Returns
// the one with the highest, if that is above the number in `own`. Connects as a client, so that they don't mistake this
// process for their metaserver. Blocks for up to a second, so don't call it on an event loop.
std::optional<Witness> FindWitness(EventLoop& loop, const RpcContext& own, const std::vector<std::string>& addresses);

// Connects once, as the metaserver `own`, to the one at `address`, so that it learns of this one. Blocks for up to two
// seconds, so don't call it on an event loop.
void Greet(EventLoop& loop, const RpcContext& own, const Address& address);

// Describes a peer for use within a message, such as "chunkserver 'm2' on 10.0.0.2, of cluster UUID,".
std::string Describe(const Visitor& visitor);

}  // namespace shoal::meta

// Fleet: the state of the chunkservers at one moment, as far as storage policies depend on it.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "metaserver/placement/part_placement.h"

namespace shoal::meta {

class Chunkservers;

// Returns how many bytes of the server may be used by background work that needs more space than it frees. The
// remaining free space is reserved for clients.
uint64_t SpareRoom(const PlacementCandidate& server);

// An immutable description of the chunkservers and their storage classes. It refers to no shared state, so any thread
// may have a copy.
class Fleet {
 public:
  struct Server {
    PartSite site;
    bool live = true;
    bool takes = true;           // accepts new replicas and parts, if it has room
    uint64_t room = UINT64_MAX;  // bytes that background work may use (SpareRoom)
    // In bytes; `used` is all that is not free. Both are 0 if the server accepts no new data.
    uint64_t capacity = 0, used = 0;
  };
  // The servers of one storage class, without those that are being drained, were replaced, or have been unusable for
  // long.
  struct Class {
    std::vector<Server> servers;
    std::set<std::string> machines, racks;
    uint64_t capacity = 0, used = 0;  // in bytes, summed over `servers`
  };

  Fleet() = default;
  explicit Fleet(const std::vector<Server>& servers);
  static Fleet Of(const Chunkservers& servers);

  const PartSites& sites() const { return sites_; }
  // Returns the servers for placing erasure-coded parts right now: those that accept no new data at the moment can't be
  // chosen.
  const PartSites& present() const { return present_; }
  bool IsLive(ServerId server) const { return live_.contains(server); }
  const Class& ClassNamed(std::string_view label) const;  // an empty label means all servers
  std::vector<std::string> Labels() const;
  // Returns how many of a chunk's `copies` must lie outside storage class `label`, because the class has too few racks,
  // machines or servers. Spreading the copies takes priority over the class.
  uint32_t CopiesOutside(const std::string& label, uint32_t copies) const;
  // Returns a hash of the servers' locations, classes and availability, to detect changes. Free space is left out.
  size_t digest() const { return digest_; }

 private:
  PartSites sites_, present_;
  std::set<ServerId> live_;
  std::map<std::string, Class, std::less<>> classes_;
  size_t digest_ = 0;
};

}  // namespace shoal::meta

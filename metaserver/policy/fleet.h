// Fleet: the chunkservers at one moment, as far as policies depend on them.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "metaserver/placement/part_placement.h"

namespace shoal::meta {

class Chunkservers;

// What background work that takes more than it frees may use of a server. The rest is for clients.
uint64_t SpareRoom(const PlacementCandidate& server);

// Pure, and a plain value: any thread may have a copy.
class Fleet {
 public:
  struct Server {
    PartSite site;
    bool live = true;
    bool takes = true;                // new replicas and parts, if it has room
    uint64_t room = UINT64_MAX;       // SpareRoom
    uint64_t capacity = 0, used = 0;  // in bytes; `used` is all that is not free. Both are 0 unless it `takes`
  };
  // The servers of one class that count.
  struct Class {
    std::vector<Server> servers;
    std::set<std::string> machines, racks;
    uint64_t capacity = 0, used = 0;  // the sums of the servers'
  };

  Fleet() = default;
  explicit Fleet(const std::vector<Server>& servers);
  static Fleet Of(const Chunkservers& servers);

  const PartSites& sites() const { return sites_; }
  const PartSites& upgraded() const { return upgraded_; }  // as if all knew parts
  const PartSites& present() const { return present_; }    // only those that take parts now
  bool IsLive(ServerId server) const { return live_.contains(server); }
  const Class& ClassNamed(std::string_view label) const;  // empty: all servers
  std::vector<std::string> Labels() const;
  // How many of a chunk's copies must lie outside a class, since spreading them outranks it.
  uint32_t CopiesOutside(const std::string& label, uint32_t copies) const;
  // A hash of everything except the servers' space.
  size_t digest() const { return digest_; }

 private:
  PartSites sites_, upgraded_, present_;
  std::set<ServerId> live_;
  std::map<std::string, Class, std::less<>> classes_;
  size_t digest_ = 0;
};

}  // namespace shoal::meta

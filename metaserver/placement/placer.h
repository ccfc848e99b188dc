// Placer: chooses servers within the cluster's copysets, by looking at only a few.
#pragma once

#include <map>
#include <span>
#include <string_view>

#include "metaserver/placement/copysets.h"
#include "metaserver/placement/placement.h"

namespace shoal {

// Keeps what seldom changes: the rings, and each server's labels. All else it asks at the moment of a choice, so it
// never picks a server that is gone or full, nor misses one that has room. Pure; one thread at a time.
class Placer {
 public:
  // Its strings live until Update returns.
  struct Site {
    ServerId server;
    std::string_view rack, host, storage_class;
    bool open = true;  // it takes replicas now; tells which spread is worth looking for
  };
  // How the servers are now.
  struct Facts {
    // None: it gets nothing, and a replica that it has does not count for the spread. `apart` is not read.
    std::function<std::optional<PlacementCandidate>(ServerId)> candidate;
    std::function<bool(ServerId, ServerId)> apart;
  };
  // What parts ask of each server, beside a machine of their own.
  struct PartNeeds {
    std::string_view storage_class;  // empty: any
    uint32_t per_rack = 0;
    uint64_t room = 0;  // it must have more
  };

  // All servers, by rising id. The rings are sorted anew only if servers have joined or left.
  void Update(std::span<const Site> sites);
  size_t open() const { return open_.servers.size(); }

  // Up to `count` servers for replicas of one chunk, beside its `existing` ones. First comes the spread: a rack that
  // has none, then a host that has none. Then comes the class, and then IsBetterPlace. Servers without room are never
  // picked, nor two that are apart. Deterministic for one state of `rng`.
  std::vector<ServerId> Replicas(const Facts& facts, const std::vector<ServerId>& existing, size_t count,
                                 std::string_view storage_class, std::mt19937_64& rng) const;
  // Servers for `count` parts beside `others`. Fewer where a rule would have to yield: that is for PartSites to decide.
  std::vector<ServerId> Parts(const Facts& facts, const std::vector<ServerId>& others, size_t count,
                              const PartNeeds& needs, std::mt19937_64& rng) const;

 private:
  using Index = Copysets::Index;
  using Label = uint32_t;  // equal numbers are equal names
  struct Labels {
    Label rack = 0, host = 0, storage_class = 0;
  };
  // Where some open servers are; each rack and host once.
  struct Group {
    std::vector<Label> racks, hosts, servers;
  };
  class Chain;

  std::optional<Index> IndexOf(ServerId server) const;
  // Of a class that no server has: one that equals none.
  Label ClassLabel(std::string_view storage_class) const;
  bool AddReplica(std::string_view storage_class, Chain* chain) const;

  Copysets copysets_;
  std::vector<ServerId> ids_;
  std::vector<Labels> labels_;
  std::map<std::string, Label, std::less<>> classes_;
  Group open_;
  std::vector<Group> open_by_class_;  // and an empty one
};

// Placer::Replicas, as if there were only these servers.
std::vector<ServerId> PlaceReplicas(const std::vector<PlacementCandidate>& all, const std::vector<ServerId>& existing,
                                    size_t count, std::mt19937_64& rng);

}  // namespace shoal

// Placer: chooses servers for a chunk. It examines only a few: neighbours in hashed orders of all servers (copysets.h).
#pragma once

#include <map>
#include <span>
#include <string_view>

#include "metaserver/placement/copysets.h"
#include "metaserver/placement/placement.h"

namespace shoal {

// Chooses servers for replicas and parts. Caches only what seldom changes: the copyset rings, and each server's Site.
// It queries everything else at each choice, so it never picks a server that is gone or full, nor misses one with room.
// One thread at a time.
class Placer {
 public:
  // A server's location and class. The strings must stay valid until Update returns.
  struct Site {
    ServerId server;
    std::string_view rack, host, storage_class;
    bool open = true;  // accepts replicas now; a rack or host counts as available only if it has such a server
  };
  // Callbacks for the servers' current state.
  struct Facts {
    // Returns a server's state. With nullopt the server is not chosen, and its existing replica does not count toward
    // the rack and host spread. The result's `partitioned` field is ignored.
    std::function<std::optional<PlacementCandidate>(ServerId)> candidate;
    // Returns whether two servers can't connect to each other.
    std::function<bool(ServerId, ServerId)> partitioned;
  };
  // The requirements for a server that gets an erasure-coded part, besides being on a machine with no other part.
  struct PartNeeds {
    std::string_view storage_class;  // empty: any
    uint32_t per_rack = 0;
    uint64_t room = 0;  // the server must have more free bytes than this
  };

  // Sets the list of all servers, which must be sorted by id. Rebuilds the rings only if servers have joined or left.
  void Update(std::span<const Site> sites);
  size_t open() const { return open_.servers.size(); }

  // Chooses up to `count` servers for new replicas of a chunk that is on `existing`. Prefers, in this order, a rack
  // without a replica, a host without one, the storage class, and IsBetterPlace. Never picks a server without room, or
  // two that can't connect to each other. Deterministic for a given state of `rng`.
  std::vector<ServerId> Replicas(const Facts& facts, const std::vector<ServerId>& existing, size_t count,
                                 std::string_view storage_class, std::mt19937_64& rng) const;
  // Chooses servers for `count` more erasure-coded parts of a chunk that has parts on `others`. Returns fewer servers
  // if no more meet `needs` on separate machines. Unlike PartSites::PlaceOne, it never relaxes the class or the limit
  // per rack.
  std::vector<ServerId> Parts(const Facts& facts, const std::vector<ServerId>& others, size_t count,
                              const PartNeeds& needs, std::mt19937_64& rng) const;

 private:
  using Index = Copysets::Index;
  using Label = uint32_t;  // a number that stands for a rack, host or class name
  struct Labels {
    Label rack = 0, host = 0, storage_class = 0;
  };
  // The distinct racks and hosts of a set of servers, and the servers' indices.
  struct Group {
    std::vector<Label> racks, hosts, servers;
  };
  class Chain;

  std::optional<Index> IndexOf(ServerId server) const;
  // Returns the Label for a storage class name. An unknown class gets a Label that no server has.
  Label ClassLabel(std::string_view storage_class) const;
  bool AddReplica(std::string_view storage_class, Chain* chain) const;

  Copysets copysets_;
  std::vector<ServerId> ids_;
  std::vector<Labels> labels_;
  std::map<std::string, Label, std::less<>> classes_;
  Group open_;
  // The servers that accept replicas, indexed by storage class Label. An empty last group serves unknown classes.
  std::vector<Group> open_by_class_;
};

// Chooses up to `count` servers for new replicas with a temporary Placer that knows only the servers in `all`.
std::vector<ServerId> PlaceReplicas(const std::vector<PlacementCandidate>& all, const std::vector<ServerId>& existing,
                                    size_t count, std::mt19937_64& rng);

}  // namespace shoal

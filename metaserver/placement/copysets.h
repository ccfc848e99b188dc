// Copysets: limits which servers may share a chunk, so that few combinations of failed servers lose all copies of one.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "common/base/ids.h"

namespace shoal {

// Arranges the servers in several rings, each ordered by a hash of the ring's number and the server's id. A chunk's
// servers are neighbours in one ring, skipping unsuitable servers. Nothing is stored: a chunk's ring is the one in
// which its servers are closest, and a server that joins or leaves affects only its neighbours. Any thread may use its
// own copy.
class Copysets {
 public:
  using Index = uint16_t;  // a server's position in the constructor's list
  using Fits = std::function<bool(Index)>;
  static constexpr size_t kMostServers = UINT16_MAX;  // servers beyond this number are never chosen

  Copysets() = default;
  // Builds the rings. `servers` is all servers of the cluster, live or not, in any order.
  explicit Copysets(std::span<const ServerId> servers);

  static size_t RingsFor(size_t servers);
  size_t rings() const { return rings_; }

  // Returns candidates for another replica of a chunk that remains on the servers `staying`. Takes the ring in which
  // the `staying` servers are closest together, and returns up to two servers between them that `fits` accepts, or else
  // the nearest accepted one on either side. A greater `depth` admits more servers. If `staying` is one server, returns
  // its accepted neighbours in every ring; if it is empty, all that fit. The result is empty only if none fits. `fits`
  // is not called for `staying`.
  //
  // For a move, `fits` should test only rack, host and class, and accept the replica's current server; choose by free
  // space from the result. If `fits` also tested free space, any server could become a neighbour.
  std::vector<Index> Beside(std::span<const Index> staying, const Fits& fits, size_t depth = 1) const;

  // Building blocks of Beside, for choosing several servers in one ring. RingOf returns the ring in which `servers`,
  // which must not be empty, are closest together.
  size_t RingOf(std::span<const Index> servers) const;
  std::vector<Index> BesideIn(size_t ring, std::span<const Index> servers, const Fits& fits, size_t depth = 1) const;
  std::optional<Index> After(size_t ring, Index server, const Fits& fits) const;

 private:
  // The shortest stretch of a ring that contains given servers: `length` steps from position `first`.
  struct Arc {
    size_t first = 0, length = 0;
  };
  Arc ArcOf(size_t ring, std::span<const Index> servers) const;
  size_t PlaceOf(size_t ring, Index server) const { return places_[server * rings_ + ring]; }
  Index At(size_t ring, size_t place) const { return order_[ring * size_ + place % size_]; }

  size_t size_ = 0, rings_ = 0;
  std::vector<Index> order_;   // the server at each position of each ring
  std::vector<Index> places_;  // each server's position in each ring
};

}  // namespace shoal

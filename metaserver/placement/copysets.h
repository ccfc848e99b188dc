// Copysets: which servers may share a chunk, so that few sets of servers hold all copies of any.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "common/base/ids.h"

namespace shoal {

// The servers stand in several rings, each ordered by a hash of the ring's number and the server's id. A chunk's
// servers are neighbours in one of them, once those that don't fit are passed over. Nothing is stored: a server that
// joins or leaves changes only its own neighbourhoods, and the ring of a chunk is the one in which its servers are
// closest. Pure, and a plain value: any thread may have a copy.
class Copysets {
 public:
  using Index = uint16_t;  // a server's place in the constructor's list
  using Fits = std::function<bool(Index)>;
  static constexpr size_t kMostServers = UINT16_MAX;  // further ones stand in no ring

  Copysets() = default;
  // All servers of the cluster, live or not, in any order. Sorts each ring.
  explicit Copysets(std::span<const ServerId> servers);

  static size_t RingsFor(size_t servers);
  size_t rings() const { return rings_; }

  // The servers that keep a chunk in a copyset if they join `staying`: of those that fit, the ones between them, or
  // else the nearest on either side. A greater `depth` admits more distant ones, and so more sets. With
  // nobody staying, all that fit. Empty only if none fits. `fits` is not asked about `staying`.
  //
  // For a move, let `fits` say who could hold the replica by rack, host and class, the server that has it included, and
  // choose by fill from the answer. If `fits` also judged the fill, any server could become a neighbour.
  std::vector<Index> Beside(std::span<const Index> staying, const Fits& fits, size_t depth = 1) const;

  // The steps of Beside, for who builds a chain in one ring. `servers` is not empty.
  size_t RingOf(std::span<const Index> servers) const;
  std::vector<Index> BesideIn(size_t ring, std::span<const Index> servers, const Fits& fits, size_t depth = 1) const;
  std::optional<Index> After(size_t ring, Index server, const Fits& fits) const;

 private:
  // The shortest stretch of a ring that has some servers: from the place `first`, `length` steps on.
  struct Arc {
    size_t first = 0, length = 0;
  };
  Arc ArcOf(size_t ring, std::span<const Index> servers) const;
  size_t PlaceOf(size_t ring, Index server) const { return places_[server * rings_ + ring]; }
  Index At(size_t ring, size_t place) const { return order_[ring * size_ + place % size_]; }

  size_t size_ = 0, rings_ = 0;
  std::vector<Index> order_;   // by ring and place
  std::vector<Index> places_;  // by server and ring
};

}  // namespace shoal

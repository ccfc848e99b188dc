#include "metaserver/placement/copysets.h"

#include <algorithm>

namespace shoal {
namespace {

// Bounds on the number of rings. Each ring gives a server about four more peers to repair from, but also one or two
// more sets of servers whose joint failure loses data.
constexpr size_t kFewestRings = 12, kMostRings = 64, kServersPerRing = 8;

// The finalizer of SplitMix64. Don't change it: the servers of all existing chunks would cease to be ring neighbours.
uint64_t RingHash(size_t ring, ServerId server) {
  uint64_t x = ((uint64_t{ring} << 32) | server.value) + 0x9e3779b97f4a7c15;
  x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9;
  x = (x ^ (x >> 27)) * 0x94d049bb133111eb;
  return x ^ (x >> 31);
}

}  // namespace

size_t Copysets::RingsFor(size_t servers) { return std::clamp(servers / kServersPerRing, kFewestRings, kMostRings); }

Copysets::Copysets(std::span<const ServerId> servers)
    : size_(std::min(servers.size(), kMostServers)), rings_(RingsFor(size_)) {
  order_.resize(rings_ * size_);
  places_.resize(rings_ * size_);
  std::vector<std::pair<uint64_t, Index>> hashed(size_);
  for (size_t ring = 0; ring < rings_; ++ring) {
    for (size_t i = 0; i < size_; ++i) hashed[i] = {RingHash(ring, servers[i]), static_cast<Index>(i)};
    std::sort(hashed.begin(), hashed.end());
    for (size_t place = 0; place < size_; ++place) {
      order_[ring * size_ + place] = hashed[place].second;
      places_[hashed[place].second * rings_ + ring] = static_cast<Index>(place);
    }
  }
}

Copysets::Arc Copysets::ArcOf(size_t ring, std::span<const Index> servers) const {
  Arc shortest{0, size_};
  for (const Index first : servers) {
    Arc arc{PlaceOf(ring, first), 0};
    for (const Index other : servers) {
      const size_t place = PlaceOf(ring, other);
      arc.length = std::max(arc.length, place >= arc.first ? place - arc.first : place + size_ - arc.first);
    }
    if (arc.length < shortest.length) shortest = arc;
  }
  return shortest;
}

size_t Copysets::RingOf(std::span<const Index> servers) const {
  size_t best = 0, shortest = size_;
  for (size_t ring = 0; ring < rings_ && shortest >= servers.size(); ++ring) {
    const size_t length = ArcOf(ring, servers).length;
    if (length >= shortest) continue;
    best = ring;
    shortest = length;
  }
  return best;
}

std::optional<Copysets::Index> Copysets::After(size_t ring, Index server, const Fits& fits) const {
  for (size_t step = 1; step < size_; ++step) {
    if (const Index next = At(ring, PlaceOf(ring, server) + step); fits(next)) return next;
  }
  return std::nullopt;
}

std::vector<Copysets::Index> Copysets::BesideIn(size_t ring, std::span<const Index> servers, const Fits& fits,
                                                size_t depth) const {
  const Arc arc = ArcOf(ring, servers);
  std::vector<Index> found;
  auto take = [&](size_t step) {
    const Index server = At(ring, arc.first + step);
    if (std::ranges::find(servers, server) == servers.end() && fits(server)) found.push_back(server);
  };
  for (size_t step = 1; step < arc.length && found.size() < 2 * depth; ++step) take(step);
  const size_t on_each_side = found.empty() ? depth : depth - 1;
  size_t after = arc.length + 1, before = size_ - 1;
  for (const size_t enough = found.size() + on_each_side; after <= before && found.size() < enough;) take(after++);
  for (const size_t enough = found.size() + on_each_side; after <= before && found.size() < enough;) take(before--);
  return found;
}

std::vector<Copysets::Index> Copysets::Beside(std::span<const Index> staying, const Fits& fits, size_t depth) const {
  if (staying.size() > 1) return BesideIn(RingOf(staying), staying, fits, depth);
  std::vector<Index> found;
  if (staying.empty()) {
    for (size_t i = 0; i < size_; ++i) {
      const auto server = static_cast<Index>(i);
      if (std::ranges::find(staying, server) == staying.end() && fits(server)) found.push_back(server);
    }
    return found;
  }
  for (size_t ring = 0; ring < rings_; ++ring) {
    for (const Index server : BesideIn(ring, staying, fits, depth)) found.push_back(server);
  }
  std::ranges::sort(found);
  found.erase(std::ranges::unique(found).begin(), found.end());
  return found;
}

}  // namespace shoal

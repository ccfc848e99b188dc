#include "metaserver/placement/placement.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <functional>
#include <map>
#include <numeric>
#include <set>
#include <string_view>
#include <tuple>

namespace shoal {
namespace {

constexpr size_t kChoices = 3;        // random candidates of which the best is taken
constexpr double kNoticeable = 0.01;  // a smaller difference in the used fraction of two servers' space is noise
constexpr uint32_t kFewRequests = 16, kManyRequests = 64;

double Fill(const PlacementCandidate& c) {
  return c.capacity ? 1.0 - static_cast<double>(c.free) / static_cast<double>(c.capacity) : 1.0;
}

// Returns how much busier `one` is than `other`, in units of used fraction of space: 16 requests in progress weigh as
// much as 10%. Load changes much faster than it is reported, so this returns 0 unless the difference is large.
double MoreBusy(const PlacementCandidate& one, const PlacementCandidate& other) {
  const uint32_t a = std::min(one.load, kManyRequests), b = std::min(other.load, kManyRequests);
  const bool alike = std::max(a, b) <= 2 * std::min(a, b) + kFewRequests;
  return alike ? 0 : 0.1 * (static_cast<double>(a) - static_cast<double>(b)) / kFewRequests;
}

}  // namespace

bool IsBetterPlace(const PlacementCandidate& one, const PlacementCandidate& other) {
  const double difference = Fill(one) - Fill(other) + MoreBusy(one, other);
  return std::abs(difference) > kNoticeable ? difference < 0 : one.latest < other.latest;
}

const PlacementCandidate* BestOfFew(std::vector<const PlacementCandidate*> among, std::mt19937_64& rng) {
  const PlacementCandidate* best = nullptr;
  for (size_t i = 0; i < std::min(kChoices, among.size()); i++) {  // a partial Fisher-Yates shuffle
    std::swap(among[i], among[i + rng() % (among.size() - i)]);
    if (!best || IsBetterPlace(*among[i], *best)) best = among[i];
  }
  return best;
}

size_t PickSurplus(const std::vector<PlacementCandidate>& holders) {
  auto without = [&](size_t left_out) {
    std::set<std::string> racks, hosts;
    for (size_t i = 0; i < holders.size(); i++) {
      if (i == left_out) continue;
      racks.insert(holders[i].rack);
      hosts.insert(holders[i].host);
    }
    return std::tuple(racks.size(), hosts.size(), holders[left_out].other_class, Fill(holders[left_out]));
  };
  size_t best = 0;
  for (size_t i = 1; i < holders.size(); i++) {
    if (without(i) > without(best)) best = i;
  }
  return best;
}

namespace {

using ServerTotals = std::vector<std::pair<ServerId, uint64_t>>;  // bytes per server, sorted by server id

ServerTotals TotalsOf(const std::vector<SpaceShare>& shares) {
  ServerTotals each, totals;
  each.reserve(shares.size());
  totals.reserve(shares.size());
  for (const SpaceShare& share : shares) each.emplace_back(share.server, share.bytes);
  if (!std::is_sorted(each.begin(), each.end())) std::sort(each.begin(), each.end());
  for (const auto& [server, bytes] : each) {
    if (totals.empty() || totals.back().first != server) totals.emplace_back(server, 0);
    totals.back().second += bytes;
  }
  return totals;
}

// Returns the bytes of data that fit with `copies` replicas on different servers, ignoring shared file systems. The n
// largest servers hold at most n of the copies, so for each n the other servers must have room for the remaining ones.
uint64_t UsableWithoutPools(const ServerTotals& totals, uint32_t copies) {
  std::vector<uint64_t> sizes;
  sizes.reserve(totals.size());
  for (const auto& [server, bytes] : totals) sizes.push_back(bytes);
  std::partial_sort(sizes.begin(), sizes.begin() + copies, sizes.end(), std::greater());
  uint64_t rest = std::accumulate(sizes.begin(), sizes.end(), uint64_t{0}), usable = UINT64_MAX;
  for (uint32_t n = 0; n < copies; rest -= sizes[n++]) usable = std::min(usable, rest / (copies - n));
  return usable;
}

struct Pool {
  // For each server: the bytes that it could store on this file system, and on all its file systems.
  std::vector<std::pair<uint64_t, uint64_t>> shares;
  uint64_t limit = 0;  // bytes that the file system can take; 0: unknown
};

// Returns the total bytes of replicas that fit if no server stores more than `each` bytes, that is, one copy of all
// data.
long double Placeable(const std::map<std::string_view, Pool>& pools, uint64_t each) {
  long double sum = 0;
  for (const auto& [name, pool] : pools) {
    long double in_pool = 0;
    for (const auto& [bytes, total] : pool.shares) {  // a server fills its directories in proportion to their space
      const long double share = total > each ? static_cast<long double>(each) / static_cast<long double>(total) : 1.0L;
      in_pool += static_cast<long double>(bytes) * share;
    }
    sum += pool.limit ? std::min(in_pool, static_cast<long double>(pool.limit)) : in_pool;
  }
  return sum;
}

}  // namespace

uint64_t UsableSpace(const std::vector<SpaceShare>& shares, uint32_t copies) {
  const ServerTotals totals = TotalsOf(shares);
  if (totals.empty()) return 0;
  copies = std::clamp<uint32_t>(copies, 1, static_cast<uint32_t>(totals.size()));
  uint64_t low = 0, high = UsableWithoutPools(totals, copies);
  if (std::ranges::none_of(shares, &SpaceShare::pool_bytes)) return high;
  std::map<std::string_view, Pool> pools;
  for (const SpaceShare& s : shares) {
    Pool& pool = pools[s.pool];
    const auto total = std::lower_bound(totals.begin(), totals.end(), std::pair(s.server, uint64_t{0}));
    pool.shares.emplace_back(s.bytes, total->second);
    pool.limit = std::max(pool.limit, s.pool_bytes);
  }
  while (low < high) {
    uint64_t x = low + (high - low + 1) / 2;
    auto wanted = static_cast<long double>(x) * copies;
    if (Placeable(pools, x) + 0.5L >= wanted) {
      low = x;
    } else {
      high = x - 1;
    }
  }
  return low;
}

}  // namespace shoal

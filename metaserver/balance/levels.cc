#include "metaserver/balance/levels.h"

#include <algorithm>

namespace shoal {
namespace {

constexpr int kHalvings = 50;

// What would have to leave if nobody may be above `level`.
double Above(const std::vector<Vessel>& vessels, double level) {
  double sum = 0;
  for (const Vessel& v : vessels) sum += std::max(0.0, v.used - std::max(level * v.capacity, v.fixed));
  return sum;
}

// What would have to come if nobody who has room may be below.
double Below(const std::vector<Vessel>& vessels, double level) {
  double sum = 0;
  for (const Vessel& v : vessels) sum += std::max(0.0, std::min(level * v.capacity, v.limit) - v.used);
  return sum;
}

// The lowest level in [from, to] where `enough` holds; it holds above that, too.
template <typename F>
double Search(double from, double to, F enough) {
  for (int i = 0; i < kHalvings; ++i) {
    double middle = (from + to) / 2;
    (enough(middle) ? to : from) = middle;
  }
  return to;
}

}  // namespace

Levels FindLevels(const std::vector<Vessel>& vessels, double incoming, double band) {
  Levels levels;
  levels.mean = Search(0, 1, [&](double m) { return Below(vessels, m) >= Above(vessels, m) + incoming; });
  levels.high = levels.mean + band;
  levels.low = std::max(0.0, levels.mean - band);
  double must_come = Below(vessels, levels.low), must_go = Above(vessels, levels.high) + incoming;
  levels.bytes = std::max(must_come, must_go);
  if (must_go > must_come) {
    levels.low = Search(levels.low, levels.mean, [&](double l) { return Below(vessels, l) >= must_go; });
  } else {
    levels.high = Search(levels.mean, levels.high, [&](double l) { return Above(vessels, l) + incoming <= must_come; });
  }
  return levels;
}

}  // namespace shoal

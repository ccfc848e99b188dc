// Eight weeks of a cluster in some seconds: files come and go, servers are added, fail and are drained. Time is
// simulated; placement and planner are the ones that serve. Draws how full the servers are: balance_sim OUT.svg [SEED].
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <map>
#include <random>
#include <string>
#include <vector>

#include "metaserver/balance/planner.h"
#include "metaserver/placement/placement.h"
#include "metaserver/placement/placer.h"

namespace shoal {
namespace {

constexpr uint64_t kGiB = 1ull << 30;
constexpr int kHours = 8 * 7 * 24;
constexpr size_t kCopies = 3;
constexpr uint64_t kHourly = 60 * kGiB;  // that moves may write to a server, and read from it: 17 MiB/s
constexpr int kPlanHours = 6;            // after that a new plan is made
constexpr double kThreshold = 0.02;

struct SimServer {
  BalanceServer state;       // role kClosed: it is dead
  int added = 0;             // hour
  std::vector<double> fill;  // by hour since then
};
struct SimChunk {
  uint32_t bytes = 0;
  std::vector<ServerIndex> on;
};
struct Happening {
  int hour;
  std::string what;
};

class Simulation {
 public:
  Simulation(uint64_t seed, bool balance) : balance_(balance), rng_(seed) {
    for (int i = 0; i < 20; ++i) Add(0, 600 * kGiB);
  }

  void Run() {
    for (hour_ = 0; hour_ < kHours; ++hour_) {
      Happen();
      Grow();
      if (balance_) Balance();
      Record();
    }
  }

  std::vector<SimServer> servers;
  std::vector<double> farthest;  // from the mean, by hour
  std::vector<Happening> happenings;
  uint64_t moved = 0, least_copies = kCopies;

 private:
  void Note(std::string what) { happenings.push_back({hour_, std::move(what)}); }
  void Add(int count, uint64_t capacity) {
    for (int i = 0; i < std::max(1, count); ++i) {
      SimServer s;
      auto n = static_cast<uint32_t>(servers.size());
      s.state.id = ServerId(n + 1);
      s.state.rack = static_cast<uint16_t>(n % 5);
      s.state.host = static_cast<uint16_t>(n);
      s.state.capacity = s.state.room = capacity;
      s.added = hour_;
      servers.push_back(std::move(s));
    }
    plan_.clear();
  }

  void Happen() {
    constexpr int kDay = 24;
    switch (hour_) {
      case 9 * kDay: Add(4, 600 * kGiB); return Note("+4 servers");
      case 16 * kDay: Fail(3); return Note("1 fails");
      case 23 * kDay: Add(6, 1200 * kGiB); return Note("+6 larger ones");
      case 32 * kDay: Drain({0, 1, 2, 4}); return Note("4 are drained");
      case 40 * kDay:
        Fail(9);
        Fail(14);
        return Note("2 fail");
      case 46 * kDay: Add(5, 1200 * kGiB); return Note("+5 larger ones");
      default: return;
    }
  }
  void Drain(std::vector<size_t> which) {
    for (size_t s : which) servers[s].state.role = BalanceRole::kDraining;
    plan_.clear();
  }
  // Its copies are made anew at once: the repairer is much faster than an hour's step.
  void Fail(size_t dead) {
    servers[dead].state.role = BalanceRole::kClosed;
    plan_.clear();
    for (SimChunk& chunk : chunks_) {
      auto lost = std::ranges::find(chunk.on, static_cast<ServerIndex>(dead));
      if (lost == chunk.on.end()) continue;
      chunk.on.erase(lost);
      Place(&chunk, 1);
    }
  }

  void Place(SimChunk* chunk, size_t count) {
    std::vector<PlacementCandidate> candidates;
    for (const SimServer& s : servers) {
      if (s.state.role != BalanceRole::kOpen) continue;
      candidates.push_back({s.state.id, std::to_string(s.state.rack), std::to_string(s.state.host), s.state.capacity,
                            s.state.room, s.state.room, 0});
    }
    std::vector<ServerId> have;
    for (ServerIndex s : chunk->on) have.push_back(servers[s].state.id);
    for (ServerId id : PlaceReplicas(candidates, have, count, rng_)) {
      auto s = static_cast<ServerIndex>(id.value - 1);
      chunk->on.push_back(s);
      servers[s].state.used += chunk->bytes;
      servers[s].state.room -= std::min<uint64_t>(servers[s].state.room, chunk->bytes);
    }
  }

  // By day more is written than by night; a part of what is there is deleted. Whole directories: neighbours go
  // together.
  void Grow() {
    double day = 1 + 0.6 * std::sin(hour_ / 24.0 * 2 * 3.14159);
    for (auto n = static_cast<size_t>(90 * day); n > 0; --n) {
      SimChunk chunk;
      chunk.bytes = static_cast<uint32_t>(rng_() % 4 ? 64u << 20 : 16384 + rng_() % (64u << 20));
      Place(&chunk, kCopies);
      chunks_.push_back(std::move(chunk));
    }
    if (hour_ % 6 || chunks_.size() < 2000) return;
    size_t first = rng_() % (chunks_.size() - 300);
    for (size_t i = first; i < first + 300; ++i) {
      for (ServerIndex s : chunks_[i].on) {
        servers[s].state.used -= std::min<uint64_t>(servers[s].state.used, chunks_[i].bytes);
        servers[s].state.room += chunks_[i].bytes;
      }
    }
    chunks_.erase(chunks_.begin() + static_cast<std::ptrdiff_t>(first),
                  chunks_.begin() + static_cast<std::ptrdiff_t>(first + 300));
    plan_.clear();  // its chunks are numbered by their place here
  }

  void Balance() {
    if (plan_.empty() || hour_ - planned_ >= kPlanHours) {
      BalanceInput input;
      for (const SimServer& s : servers) input.servers.push_back(s.state);
      for (size_t i = 0; i < chunks_.size(); ++i) input.chunks.Add(ChunkId(i + 1), chunks_[i].bytes, chunks_[i].on);
      input.threshold = kThreshold;
      input.seed = rng_();
      plan_ = PlanBalance(input).moves;
      planned_ = hour_;
    }
    std::vector<uint64_t> in(servers.size()), out(servers.size());
    std::vector<PlannedMove> later;
    for (const PlannedMove& move : plan_) {
      if (in[move.to] > kHourly || out[move.from] > kHourly) {
        later.push_back(move);
        continue;
      }
      SimChunk& chunk = chunks_[move.chunk.value - 1];
      auto place = std::ranges::find(chunk.on, move.from);
      if (place == chunk.on.end() || std::ranges::count(chunk.on, move.to)) continue;  // an earlier one of it waits
      *place = move.to;
      BalanceServer &from = servers[move.from].state, &to = servers[move.to].state;
      from.used -= move.bytes;
      from.room += move.bytes;
      to.used += move.bytes;
      to.room -= std::min<uint64_t>(to.room, move.bytes);
      in[move.to] += move.bytes;
      out[move.from] += move.bytes;
      moved += move.bytes;
    }
    plan_ = std::move(later);
  }

  void Record() {
    double used = 0, capacity = 0, most = 0;
    for (SimServer& s : servers) {
      s.fill.push_back(s.state.role == BalanceRole::kClosed
                           ? -1
                           : static_cast<double>(s.state.used) / static_cast<double>(s.state.capacity));
      if (s.state.role == BalanceRole::kClosed) continue;
      used += static_cast<double>(s.state.used);
      if (s.state.role == BalanceRole::kOpen) capacity += static_cast<double>(s.state.capacity);
    }
    for (const SimServer& s : servers) {
      if (s.state.role == BalanceRole::kOpen) most = std::max(most, std::abs(s.fill.back() - used / capacity));
    }
    farthest.push_back(most);
    if (hour_ % 24) return;
    for (const SimChunk& chunk : chunks_) least_copies = std::min<uint64_t>(least_copies, chunk.on.size());
  }

  const bool balance_;
  std::mt19937_64 rng_;
  int hour_ = 0, planned_ = 0;
  std::vector<SimChunk> chunks_;
  std::vector<PlannedMove> plan_;
};

// ---- the picture ----

constexpr double kLeft = 60, kWidth = 860, kTop = 50, kHeight = 300, kTop2 = 410, kHeight2 = 130;

double X(double hour) { return kLeft + kWidth * hour / kHours; }

std::string Line(const std::vector<double>& values, int first, double top, double height, double most,
                 const char* style) {
  std::string points, lines;
  auto end = [&] {
    if (!points.empty()) lines += fmt::format("<polyline class=\"{}\" points=\"{}\"/>\n", style, points);
    points.clear();
  };
  for (size_t i = 0; i < values.size(); i += 3) {
    if (values[i] < 0) {
      end();
      continue;
    }
    points += fmt::format("{:.1f},{:.1f} ", X(first + static_cast<double>(i)),
                          top + height * (1 - std::min(1.0, values[i] / most)));
  }
  end();
  return lines;
}

std::string Grid(double top, double height, double most, double step, const char* unit) {
  std::string text;
  for (double v = 0; v <= most + 1e-9; v += step) {
    double y = top + height * (1 - v / most);
    text += fmt::format(
        "<line class=\"grid\" x1=\"{}\" x2=\"{}\" y1=\"{:.1f}\" y2=\"{:.1f}\"/><text x=\"{}\" y=\"{:.1f}\" text-anchor=\"end\">{:.0f}{}</text>\n",
        kLeft, kLeft + kWidth, y, y, kLeft - 6, y + 4, 100 * v, unit);
  }
  return text;
}

std::string Draw(const Simulation& with, const Simulation& without) {
  std::string svg = fmt::format(
      "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 960 590\" font-family=\"sans-serif\" font-size=\"12\">\n<style>\n"
      "svg {{ background: #fff }} text {{ fill: #333 }} .head {{ font-size: 15px }} polyline {{ fill: none }}\n"
      ".grid {{ stroke: #ddd }} .event {{ stroke: #999; stroke-dasharray: 3 3 }} .server {{ stroke: #2a6fb0; stroke-opacity: .55 }}\n"
      ".with {{ stroke: #2a6fb0; stroke-width: 2 }} .without {{ stroke: #c2571a; stroke-width: 1.5 }}\n"
      "@media (prefers-color-scheme: dark) {{ svg {{ background: #16181c }} text {{ fill: #ccc }} .grid {{ stroke: #333 }}\n"
      "  .server, .with {{ stroke: #6db3f2 }} .without {{ stroke: #f0955a }} }}\n</style>\n");
  svg += fmt::format("<text class=\"head\" x=\"{}\" y=\"20\">Fill of each server over eight simulated weeks</text>\n",
                     kLeft);
  svg += Grid(kTop, kHeight, 1, 0.2, " %") + Grid(kTop2, kHeight2, 0.4, 0.1, "");
  for (const Happening& h : with.happenings) {
    svg += fmt::format(
        "<line class=\"event\" x1=\"{0:.1f}\" x2=\"{0:.1f}\" y1=\"{1}\" y2=\"{2}\"/><text x=\"{3:.1f}\" y=\"{4}\">{5}</text>\n",
        X(h.hour), kTop, kTop2 + kHeight2, X(h.hour) + 3, kTop - 6, h.what);
  }
  for (const SimServer& s : with.servers) svg += Line(s.fill, s.added, kTop, kHeight, 1, "server");
  svg += fmt::format(
      "<text class=\"head\" x=\"{}\" y=\"{}\">Points from the mean, of the farthest server: with rebalancing (blue), by new chunks alone (orange)</text>\n",
      kLeft, kTop2 - 14);
  svg +=
      Line(without.farthest, 0, kTop2, kHeight2, 0.4, "without") + Line(with.farthest, 0, kTop2, kHeight2, 0.4, "with");
  for (int week = 0; week <= 8; ++week) {
    svg += fmt::format("<text x=\"{:.1f}\" y=\"{}\" text-anchor=\"middle\">{}</text>\n", X(week * 168),
                       kTop2 + kHeight2 + 18, week ? fmt::format("week {}", week) : "start");
  }
  return svg + "</svg>\n";
}

int Main(int argc, char** argv) {
  if (argc < 2) {
    fmt::print(stderr, "usage: balance_sim OUT.svg [SEED]\n");
    return 2;
  }
  uint64_t seed = argc > 2 ? std::strtoull(argv[2], nullptr, 10) : 1;
  Simulation with(seed, true), without(seed, false);
  with.Run();
  without.Run();
  auto within = [](const Simulation& s) {
    return std::ranges::count_if(s.farthest, [](double f) { return f <= kThreshold + 0.002; });
  };
  fmt::print(
      "{} servers, {} hours: within the threshold {:.0f} % of the time ({:.0f} % without rebalancing), {:.1f} TiB moved, never fewer than {} copies\n",
      with.servers.size(), kHours, 100.0 * static_cast<double>(within(with)) / kHours,
      100.0 * static_cast<double>(within(without)) / kHours, static_cast<double>(with.moved) / (1ull << 40),
      with.least_copies);
  std::FILE* out = std::fopen(argv[1], "w");
  if (!out) {
    std::perror(argv[1]);
    return 1;
  }
  std::string svg = Draw(with, without);
  bool written = std::fwrite(svg.data(), 1, svg.size(), out) == svg.size();
  return std::fclose(out) == 0 && written && with.least_copies == kCopies ? 0 : 1;
}

}  // namespace
}  // namespace shoal

int main(int argc, char** argv) { return shoal::Main(argc, argv); }

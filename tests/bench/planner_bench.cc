// How long a plan takes, and how much memory: planner_bench [--servers N] [--chunks N] [--copies N] [--new N] [--drain
// N].
#include <fmt/format.h>
#include <sys/resource.h>

#include <chrono>
#include <cstdlib>
#include <cstring>
#include <random>

#include "metaserver/balance/planner.h"

namespace shoal {
namespace {

struct Settings {
  size_t servers = 1000, chunks = 10'000'000, copies = 3, fresh = 100, drain = 10, racks = 40;
};

Settings Parse(int argc, char** argv) {
  Settings settings;
  for (int i = 1; i + 1 < argc; i += 2) {
    size_t value = std::strtoull(argv[i + 1], nullptr, 10);
    if (!std::strcmp(argv[i], "--servers")) settings.servers = value;
    if (!std::strcmp(argv[i], "--chunks")) settings.chunks = value;
    if (!std::strcmp(argv[i], "--copies")) settings.copies = value;
    if (!std::strcmp(argv[i], "--new")) settings.fresh = value;
    if (!std::strcmp(argv[i], "--drain")) settings.drain = value;
    if (!std::strcmp(argv[i], "--racks")) settings.racks = value;
  }
  return settings;
}

// All but the new servers are filled at random, each chunk over as many racks as it has copies.
BalanceInput Fill(const Settings& settings) {
  BalanceInput input;
  std::mt19937_64 rng(1);
  for (size_t i = 0; i < settings.servers; ++i) {
    BalanceServer s;
    s.id = ServerId(static_cast<uint32_t>(i + 1));
    s.rack = static_cast<uint16_t>(i % settings.racks);
    s.host = static_cast<uint16_t>(i);
    s.capacity = s.room = 2ull << 40;
    if (i < settings.drain) s.role = BalanceRole::kDraining;
    input.servers.push_back(s);
  }
  input.chunks.Reserve(settings.chunks, settings.chunks * settings.copies);
  std::vector<ServerIndex> on;
  for (size_t c = 0; c < settings.chunks; ++c) {
    on.clear();
    while (on.size() < settings.copies) {
      auto s = static_cast<ServerIndex>(rng() % (settings.servers - settings.fresh));
      bool taken = false;
      for (ServerIndex other : on) taken |= input.servers[other].rack == input.servers[s].rack;
      if (!taken) on.push_back(s);
    }
    auto bytes = static_cast<uint32_t>(rng() % 3 ? 64u << 20 : 4096 + rng() % (64u << 20));
    input.chunks.Add(ChunkId(c + 1), bytes, on);
    for (ServerIndex s : on) {
      input.servers[s].used += bytes;
      input.servers[s].room -= std::min<uint64_t>(input.servers[s].room, bytes);
    }
  }
  return input;
}

double MiB() {
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  return static_cast<double>(usage.ru_maxrss) / 1024;
}

int Main(int argc, char** argv) {
  Settings settings = Parse(argc, argv);
  BalanceInput input = Fill(settings);
  fmt::print("{} servers ({} new, {} draining), {} chunks x {}: {:.0f} MiB with the snapshot\n", settings.servers,
             settings.fresh, settings.drain, settings.chunks, settings.copies, MiB());
  auto start = std::chrono::steady_clock::now();
  BalancePlan plan = PlanBalance(input);
  double seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count();
  fmt::print(
      "plan: {:.2f} s, {:.0f} MiB at most; {} moves, {:.1f} TiB ({:.3f} x the least possible); the farthest from the mean "
      "was {:.2f} points, is {:.2f}; {} stuck, {} misplaced\n",
      seconds, MiB(), plan.moves.size(), static_cast<double>(plan.bytes) / (1ull << 40),
      plan.least_bytes ? static_cast<double>(plan.bytes) / static_cast<double>(plan.least_bytes) : 1.0,
      100 * plan.spread_before, 100 * plan.spread_after, plan.stuck, plan.misplaced);
  return plan.spread_after <= input.threshold && plan.stuck == 0 ? 0 : 1;
}

}  // namespace
}  // namespace shoal

int main(int argc, char** argv) { return shoal::Main(argc, argv); }

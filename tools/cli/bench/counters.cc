#include "tools/cli/bench/counters.h"

#include <algorithm>
#include <filesystem>
#include <fstream>

namespace shoal::cli::bench {
namespace {

double NumberIn(const std::filesystem::path& file) {
  double number = 0;
  std::ifstream(file) >> number;
  return number;
}

double Growth(uint64_t before, uint64_t after) { return after > before ? static_cast<double>(after - before) : 0; }

}  // namespace

MachineCounters MachineCounters::Read(const std::string& root) {
  MachineCounters counters;
  constexpr int kIdle = 3, kIoWait = 4, kSteal = 7;  // columns of proc_stat(5)
  std::ifstream stat(root + "/proc/stat");
  std::string label;
  stat >> label;
  double ticks = 0;
  for (int column = 0; column <= kSteal && stat >> ticks; ++column) {
    counters.ticks += ticks;
    if (column != kIdle && column != kIoWait) counters.busy_ticks += ticks;
  }
  std::error_code error;
  for (std::filesystem::directory_iterator it(root + "/sys/class/net", error), end; it != end; it.increment(error)) {
    const std::filesystem::path& link = it->path();
    const double speed = NumberIn(link / "speed") * 1e6 / 8;
    // Skip virtual interfaces such as veth, whose reported speed is fictitious.
    if (speed <= 0 || !std::filesystem::exists(link / "device", error)) continue;
    const std::string name = "this machine's link " + link.filename().string();
    counters.links[name + ", sending"] = {NumberIn(link / "statistics/tx_bytes"), speed};
    counters.links[name + ", receiving"] = {NumberIn(link / "statistics/rx_bytes"), speed};
  }
  return counters;
}

void AddUses(const ProcessCounters& before, const ProcessCounters& after, Evidence& evidence) {
  const double ns = Growth(before.load.now_ns(), after.load.now_ns());
  if (before.load.threads().empty() || after.load.threads().empty() || ns == 0)
    return evidence.unseen.push_back(after.name);

  std::map<uint32_t, uint64_t> earlier;
  for (const auto& thread : before.load.threads()) earlier[thread.id()] = thread.cpu_ns();
  Use busiest{after.is_metaserver ? Limit::kMetaserver : Limit::kThread, "", -1};
  double all = 0;
  for (const auto& thread : after.load.threads()) {
    const double busy = Growth(earlier[thread.id()], thread.cpu_ns()) / ns;
    all += busy;
    if (busy > busiest.busy) busiest = {busiest.kind, "thread " + thread.name() + " of " + after.name, busy};
  }
  evidence.uses.push_back(busiest);
  if (after.load.processors() > 0) {
    evidence.uses.push_back({after.is_metaserver ? Limit::kMetaserver : Limit::kProcessors,
                             "the processors of " + after.name, all / after.load.processors()});
  }
  for (const auto& disk : after.load.disks()) {
    for (const auto& was : before.load.disks()) {
      if (was.path() != disk.path()) continue;
      evidence.uses.push_back(
          {Limit::kDisk, "disk " + after.name + ":" + disk.path(), Growth(was.busy_ns(), disk.busy_ns()) / ns,
           Growth(was.worked_ns(), disk.worked_ns()) / ns, Growth(was.waited_ns(), disk.waited_ns()) / ns});
    }
  }
}

void AddUses(const MachineCounters& before, const MachineCounters& after, Evidence& evidence) {
  if (after.ticks > before.ticks) {
    evidence.uses.push_back({Limit::kProcessors, "this machine's processors",
                             (after.busy_ticks - before.busy_ticks) / (after.ticks - before.ticks)});
  } else {
    evidence.unseen.emplace_back("this machine");
  }
  for (const auto& [name, link] : after.links) {
    const auto was = before.links.find(name);
    if (was == before.links.end() || evidence.seconds <= 0) continue;
    // Ignore a network link whose utilization is above this: an emulated network card can be faster than the speed that
    // it reports.
    constexpr double kCredible = 1.1;
    const double busy = (link.bytes - was->second.bytes) / evidence.seconds / link.bytes_per_second;
    if (busy >= 0 && busy <= kCredible) evidence.uses.push_back({Limit::kLink, name, busy});
  }
}

}  // namespace shoal::cli::bench

#include "common/os/processors.h"

#include <sched.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>

namespace shoal {
namespace {

// Returns the CPU quota of one cgroup in processors, or nullopt if it is unlimited: "max" in cgroup v2, -1 in v1
// (Linux's admin-guide/cgroup-v2.rst and scheduler/sched-bwc.rst).
std::optional<uint32_t> QuotaOfGroup(const std::string& group) {
  int64_t quota = 0, period = 0;
  if (!(std::ifstream(group + "/cpu.max") >> quota >> period)) {
    std::ifstream(group + "/cpu.cfs_quota_us") >> quota;
    std::ifstream(group + "/cpu.cfs_period_us") >> period;
  }
  if (quota <= 0 || period <= 0) return std::nullopt;
  return std::min<int64_t>((quota - 1) / period + 1, CPU_SETSIZE);
}

}  // namespace

std::optional<uint32_t> ProcessorQuota(const std::string& root) {
  std::optional<uint32_t> lowest;
  std::ifstream groups(root + "/proc/self/cgroup");
  for (std::string id, controllers, path;
       std::getline(groups, id, ':') && std::getline(groups, controllers, ':') && std::getline(groups, path);) {
    if (!controllers.empty() && !("," + controllers + ",").contains(",cpu,")) continue;
    const std::string top = root + (controllers.empty() ? "/sys/fs/cgroup" : "/sys/fs/cgroup/cpu");
    for (path += '/'; path.contains('/');) {
      path.resize(path.rfind('/'));
      if (const auto quota = QuotaOfGroup(top + path)) lowest = std::min(*quota, lowest.value_or(*quota));
    }
  }
  return lowest;
}

uint32_t UsableProcessors() {
  const char* given = std::getenv("SHOAL_PROCESSORS");
  if (const long count = given ? std::strtol(given, nullptr, 10) : 0; count > 0)
    return static_cast<uint32_t>(std::min<long>(count, CPU_SETSIZE));
  cpu_set_t allowed;
  // sched_getaffinity fails on machines with more than CPU_SETSIZE processors; assume that many then.
  const uint32_t count = sched_getaffinity(0, sizeof allowed, &allowed) == 0 ? CPU_COUNT(&allowed) : CPU_SETSIZE;
  return std::min(count, ProcessorQuota().value_or(count));
}

}  // namespace shoal

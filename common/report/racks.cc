#include "common/report/racks.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "common/base/test_cap.h"
#include "common/cluster/fill.h"
#include "common/daemon/config.h"
#include "common/report/status.h"
#include "common/report/values.h"

namespace shoal {
namespace {

const int kFewServers = TestCap(40, 3);

struct RackSums {
  void Add(const pb::ServerStatus& server) {
    ++servers;
    down += StateIn(server) != ServerState::kLive;
    disks += DisksOf(server);
    troubled_disks +=
        DisksOf(server) - (StateIn(server) == ServerState::kLive ? DisksIn(server, DiskCondition::kOk) : 0);
    capacity += server.capacity_bytes();
    used += server.used_bytes();
    filled += FilledBytes(server);
    replicas += server.replicas();
  }
  std::vector<std::string> Cells(std::string name) const {
    return {std::move(name),
            fmt::format("{} of {}", servers - down, servers),
            fmt::format("{} of {}", disks - troubled_disks, disks),
            Bar(capacity ? static_cast<double>(filled) / static_cast<double>(capacity) : 0, 20),
            FormatPercent(filled, capacity),
            FormatSize(used),
            FormatSize(capacity),
            std::to_string(replicas)};
  }
  uint64_t servers = 0, down = 0, disks = 0, troubled_disks = 0, capacity = 0, used = 0, filled = 0, replicas = 0;
};

}  // namespace

bool AreFewServers(const ServerStatuses& servers) { return servers.size() <= kFewServers; }

std::string RacksText(const ServerStatuses& servers, size_t most, const std::string& indent) {
  std::map<std::string, RackSums> by_name;
  for (const pb::ServerStatus& server : servers) by_name[server.rack()].Add(server);
  std::vector<std::pair<std::string, RackSums>> racks(by_name.begin(), by_name.end());
  std::ranges::stable_sort(racks, std::ranges::greater(),
                           [](const auto& rack) { return std::pair(rack.second.down, rack.second.troubled_disks); });
  Table table({"rack", ">servers live", ">disks ok", "fill", "", ">used", ">capacity", ">copies"});
  if (racks.size() > most) racks.resize(most);
  for (const auto& [name, sums] : racks) {
    table.Row(sums.Cells(name.empty() ? "-" : name));
    by_name.erase(name);
  }
  RackSums others;
  for (const pb::ServerStatus& server : servers) {
    if (by_name.contains(server.rack())) others.Add(server);
  }
  if (!by_name.empty()) table.Row(others.Cells(fmt::format("{} more", by_name.size())));
  return table.Text(indent);
}

}  // namespace shoal

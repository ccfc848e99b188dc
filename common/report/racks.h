// The servers of a large cluster, summed up by rack.
#pragma once

#include <string>

#include "common/report/server_list.h"

namespace shoal {

// Returns whether there are few enough servers to show a row for each.
bool AreFewServers(const ServerStatuses& servers);
// Returns a table with a row for each of the first `most` racks, sorted by servers down and then by disks in trouble,
// worst first. One more row sums up the other racks.
std::string RacksText(const ServerStatuses& servers, size_t most = SIZE_MAX, const std::string& indent = "");

}  // namespace shoal

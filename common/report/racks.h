// The servers of a large cluster, summed up by rack.
#pragma once

#include <string>

#include "common/report/server_list.h"

namespace shoal {

// So few that people can read a row for each.
bool AreFewServers(const ServerStatuses& servers);
// A row for each of the first `most` racks: those with the most servers down, then with the most disks in trouble. One
// more row sums up the others.
std::string RacksText(const ServerStatuses& servers, size_t most = SIZE_MAX, const std::string& indent = "");

}  // namespace shoal

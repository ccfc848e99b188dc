// The health of a cluster: what is not as it should be, each with a code, what it means, and what to do.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"
#include "common/proto/events.pb.h"

namespace shoal::meta {

// A row of the table of codes. Names are for ever. A plain value.
struct HealthCode {
  std::string_view code;
  pb::Severity severity;
  std::string_view meaning;
  std::string_view next;  // the command to run
};

std::span<const HealthCode> HealthCodes();
const HealthCode* FindHealthCode(std::string_view code);

// What is wrong, the worst first; from INFO on it is no trouble. `writable`: why nothing can be written, if that is so.
std::vector<pb::HealthCheck> CheckHealth(const pb::Overview& overview, const Status& writable, bool restoring,
                                         const std::string& newer_backup = {},
                                         std::span<const std::string> crash_loops = {});

}  // namespace shoal::meta

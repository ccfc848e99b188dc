// What Prometheus wants to know of every process.
#pragma once

#include <string>

namespace shoal {

// process_cpu_seconds_total, process_resident_memory_bytes, process_open_fds, process_start_time_seconds and
// shoal_build_info, in the text form of common/base/metrics.h. Any thread.
std::string ProcessMetricsText();

}  // namespace shoal

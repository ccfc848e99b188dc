#include "common/daemon/process_metrics.h"

#include <fmt/format.h>
#include <sys/resource.h>
#include <unistd.h>

#include <chrono>
#include <filesystem>
#include <fstream>

#include "common/base/version.h"

namespace shoal {
namespace {

// When this was loaded: good to a few milliseconds.
const double kStarted = std::chrono::duration<double>(std::chrono::system_clock::now().time_since_epoch()).count();

double Seconds(const timeval& time) {
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) * 1e-6;
}

std::string Line(const char* name, const char* type, const char* help, const std::string& value,
                 const char* labels = "") {
  return fmt::format("# HELP {0} {1}\n# TYPE {0} {2}\n{0}{3} {4}\n", name, help, type, labels, value);
}

}  // namespace

std::string ProcessMetricsText() {
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  uint64_t pages = 0, resident = 0;
  std::ifstream("/proc/self/statm") >> pages >> resident;
  std::error_code error;
  std::filesystem::directory_iterator descriptors("/proc/self/fd", error);
  const auto open = error ? 0 : std::distance(begin(descriptors), end(descriptors));
  return Line("process_cpu_seconds_total", "counter", "Processor time used, in user and kernel mode",
              fmt::format("{:.3f}", Seconds(usage.ru_utime) + Seconds(usage.ru_stime))) +
         Line("process_open_fds", "gauge", "Open file descriptors", std::to_string(open)) +
         Line("process_resident_memory_bytes", "gauge", "Memory in use",
              std::to_string(resident * static_cast<uint64_t>(sysconf(_SC_PAGESIZE)))) +
         Line("process_start_time_seconds", "gauge", "Start time, in seconds since 1970",
              fmt::format("{:.3f}", kStarted)) +
         Line("shoal_build_info", "gauge", "The version, as a label", "1",
              fmt::format("{{version=\"{}\"}}", Version()).c_str());
}

}  // namespace shoal

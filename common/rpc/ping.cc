#include "common/rpc/ping.h"

#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <sstream>

#include "common/base/clock.h"
#include "common/os/processors.h"

namespace shoal {
namespace {

// Adds a thread to `load` from its /proc stat line, "ID (NAME) STATE ...". Fields 14 and 15 are its user and system
// time (proc_pid_stat(5)).
void AddThread(const std::string& stat, pb::ProcessLoad& load) {
  const size_t open = stat.find('('), close = stat.rfind(')');
  if (close == std::string::npos || open > close) return;  // the thread has ended
  std::istringstream fields(stat.substr(close + 1));
  std::string skipped;
  for (int field = 3; field < 14; ++field) fields >> skipped;
  uint64_t user = 0, system = 0;
  fields >> user >> system;
  pb::ProcessLoad::Thread* thread = load.add_threads();
  thread->set_id(static_cast<uint32_t>(std::strtoul(stat.c_str(), nullptr, 10)));
  thread->set_name(stat.substr(open + 1, close - open - 1));
  thread->set_cpu_ns((user + system) * static_cast<uint64_t>(std::nano::den / sysconf(_SC_CLK_TCK)));
}

}  // namespace

pb::ProcessLoad LoadOfProcess(const std::string& pid) {
  pb::ProcessLoad load;
  load.set_now_ns(static_cast<uint64_t>(Now().time_since_epoch() / 1ns));
  load.set_processors(UsableProcessors());
  std::error_code error;
  for (std::filesystem::directory_iterator task("/proc/" + pid + "/task", error), end; task != end;
       task.increment(error)) {
    std::string stat;
    std::getline(std::ifstream(task->path() / "stat"), stat);
    AddThread(stat, load);
  }
  return load;
}

pb::PingResponse PingResponseFor(const Request& request) {
  pb::PingRequest asked;
  pb::PingResponse response;
  if (request.Parse(asked) && asked.load() && !request.connection()->rights())
    *response.mutable_load() = LoadOfProcess();
  return response;
}

}  // namespace shoal

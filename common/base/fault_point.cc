#include "common/base/fault_point.h"

#include <dlfcn.h>
#include <signal.h>
#include <unistd.h>

#include <atomic>
#include <cstdlib>
#include <string>
#include <string_view>

#include "common/base/log.h"

namespace shoal::internal {

const char* const armed_fault_point = getenv("SHOAL_TEST_KILL_AT");

void PassFaultPoint(const char* name) {
  static std::atomic<int> passes{0};
  std::string_view armed = armed_fault_point;
  size_t star = armed.find('*');
  if (armed.substr(0, star) != name) return;
  int nth = star == armed.npos ? 1 : atoi(armed_fault_point + star + 1);
  if (++passes < nth) return;
  std::string line = "killed at the fault point " + std::string(name) + "\n";
  (void)!write(STDERR_FILENO, line.data(), line.size());
  kill(getpid(), SIGKILL);
  pause();
}

const char* const left_out = getenv("SHOAL_TEST_LEAVE_OUT");

bool IsLeftOut(const char* name) { return std::string_view(left_out) == name; }

}  // namespace shoal::internal

namespace shoal {

std::string TestHooks() {
  std::string text;
  for (const char* name : {"SHOAL_TEST_CAPS", "SHOAL_TEST_KILL_AT", "SHOAL_TEST_LEAVE_OUT"}) {
    if (const char* value = getenv(name); value && *value)
      text += fmt::format("{}{}={}", text.empty() ? "" : ", ", name, value);
  }
  return text;
}

void WarnOfTestHooks() {
  if (const std::string hooks = TestHooks(); !hooks.empty())
    LogWarning("the environment has {}, which is only for tests", hooks);
}

}  // namespace shoal

bool ShoalTestMutates(const char* name) {
  static const auto preloaded = reinterpret_cast<bool (*)(const char*)>(dlsym(RTLD_DEFAULT, "ShoalMutation"));
  return preloaded && preloaded(name);
}

// FAULT_POINT("area:step"): a place where a test can have the process killed, as if by kill -9.
#pragma once

#include <string>

namespace shoal::internal {

// SHOAL_TEST_KILL_AT of the environment when the program began: "area:step", or "area:step*N" for the Nth pass. Null
// (always, but in tests): no point is armed. Never changes.
extern const char* const armed_fault_point;

// Counts a pass, and does not return from the one that is armed: the process ends by SIGKILL, with nothing flushed. Any
// thread.
void PassFaultPoint(const char* name);

// SHOAL_TEST_LEAVE_OUT of the environment when the program began, or null.
extern const char* const left_out;
bool IsLeftOut(const char* name);

}  // namespace shoal::internal

namespace shoal {

// The variables for tests that are set, as "NAME=VALUE, ..."; empty: none.
std::string TestHooks();
void WarnOfTestHooks();

}  // namespace shoal

// False unless tests/support/mutation.cc is preloaded, so that no setting can switch a safeguard off.
bool ShoalTestMutates(const char* name);

// True only when a test wants to see that it notices when a safeguard is missing.
#define MUTATED(name) ::ShoalTestMutates(name)

// True when a test wants the fallback that is used where the system lacks something. It must be as safe.
#define LEFT_OUT(name) (::shoal::internal::left_out && ::shoal::internal::IsLeftOut(name))

// Costs a look at a pointer. `tools/sim --points` must pass every point.
#define FAULT_POINT(name)                                  \
  do {                                                     \
    if (::shoal::internal::armed_fault_point) [[unlikely]] \
      ::shoal::internal::PassFaultPoint(name);             \
  } while (false)

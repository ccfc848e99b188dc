// What the tests of power cuts share: the test of the tests.
#pragma once

#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <functional>
#include <iostream>
#include <random>
#include <string>

namespace shoal::test {

// ThreadSanitizer looks for races, and is 20 times slower: fewer images are taken, and the test of the tests is left to
// the others.
#if defined(__SANITIZE_THREAD__)
inline constexpr bool kForRaces = true;
#else
inline constexpr bool kForRaces = false;
#endif
inline constexpr int kImageShare = kForRaces ? 10 : 1;  // a share of images is divided by this

// Expects that a workload which leaves out a sync finds something with one of 20 seeds. `violation` runs it: what was
// found, or nothing. In a process of its own: what a missing sync leads to may end that, which is a finding as well.
inline void ExpectFound(const std::function<std::string(uint64_t seed)>& violation) {
  if (kForRaces) GTEST_SKIP() << "too slow under ThreadSanitizer";
  constexpr int kFound = 7;
  auto find = [&] {
    for (uint64_t seed = 1; seed <= 20; ++seed) {
      std::string found = violation(seed);
      if (found.empty()) continue;
      std::cout << "seed " << seed << ": " << found << std::endl;
      ::_exit(kFound);
    }
    ::_exit(0);
  };
  auto found_or_aborted = [](int status) {
    return (WIFEXITED(status) && WEXITSTATUS(status) == kFound) || (WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
  };
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  EXPECT_EXIT(find(), found_or_aborted, "");
}

// A rule's name as a test's name.
inline std::string NameOfRule(const ::testing::TestParamInfo<const char*>& info) {
  std::string name = info.param;
  std::replace(name.begin(), name.end(), '-', '_');
  return name;
}

}  // namespace shoal::test

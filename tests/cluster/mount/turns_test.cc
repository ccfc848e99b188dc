// Random operations on two mounts by turns, the same on a local directory: every result must be the same.
#include <gtest/gtest.h>
#include <sys/stat.h>

#include "tests/cluster/support/side.h"
#include "tests/cluster/support/two_mounts.h"

namespace shoal::test {
namespace {

class Turns : public ::testing::TestWithParam<KernelMode> {};
INSTANTIATE_TEST_SUITE_P(, Turns, testing::Values(kCachedNames, kNoEpoch, kNoExpiry, kNoNames),
                         testing::PrintToStringParamName());

TEST_P(Turns, TwoMountsAreLikeOneLocalDirectory) {
  umask(022);
  TwoMounts mounts(GetParam());
  TempDir local;
  const std::string& above = mounts.cluster().dir();  // of mode 0700, as what it is in
  for (const std::string& closed : {above + "/..", above}) ASSERT_EQ(chmod(closed.c_str(), 0711), 0);
  Side ours({mounts.a(""), mounts.b("")}), theirs({local.path()});
  ExpectAlike(&ours, &theirs, 10'000, above);
}

}  // namespace
}  // namespace shoal::test

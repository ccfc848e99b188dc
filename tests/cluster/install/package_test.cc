// What the packages bring: manual pages, completion, units, and the packages themselves.
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>

#include "tests/cluster/support/cluster.h"
#include "tests/support/paths.h"

namespace shoal::test {
namespace {

TEST(Manuals, RenderWithoutWarnings) {
  int pages = 0;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(BuildDir() + "/tools/packaging/told")) {
    const std::string path = entry.path();
    if (!path.ends_with(".1") && !path.ends_with(".8")) continue;
    ++pages;
    Outcome shown = Shell("LC_ALL=C.UTF-8 MANWIDTH=100 man --warnings -l '" + path + "' | col -b");
    EXPECT_EQ(shown.exit, 0) << path;
    EXPECT_EQ(shown.err, "") << path;
    EXPECT_NE(shown.out.find("SYNOPSIS"), std::string::npos) << path;
  }
  EXPECT_GT(pages, 20);
}

// What bash offers for the words so far.
std::string Offered(const std::string& words, int count) {
  Outcome offered = Shell("PATH=" + BuildDir() + "/bin:$PATH; . " + SourceDir() +
                          "/tools/packaging/completion/shoal.bash; COMP_WORDS=(" + words +
                          "); COMP_CWORD=" + std::to_string(count) + "; _shoal; echo \"${COMPREPLY[@]}\"");
  EXPECT_EQ(offered.exit, 0) << offered.Text();
  return offered.out;
}

TEST(Completion, VerbsFlagsValuesAndServers) {
  EXPECT_EQ(Offered("shoal stat", 1), "status stat\n");
  EXPECT_EQ(Offered("shoal dev st", 2), "start status stop\n");
  EXPECT_EQ(Offered("shoal mode ''", 2), "read-only normal\n");
  EXPECT_EQ(Offered("shoal mode --re", 2), "--reason\n");
  EXPECT_EQ(Offered("shoal mount --log-level w", 3), "warning\n");
  EXPECT_EQ(Offered("shoal status --key /etc/hostn", 3), "/etc/hostname\n");
}

// With this machine's libraries; `tools/test platforms` tries the one for older systems.
TEST(Packages, TheArchiveRunsWhereItIsUnpackedAndNeedsWhatItClaims) {
  TempDir place;
  Outcome used =
      RunProgram({SourceDir() + "/tests/cluster/install/archive.sh", BuildDir(), place.path()}, Milliseconds(600'000));
  EXPECT_EQ(used.exit, 0) << used.Text();
  EXPECT_TRUE(used.out.ends_with("done\n")) << used.Text();
}

TEST(Packages, InstallStartMountRemove) {
  if (geteuid() != 0) GTEST_SKIP() << "only root can install packages";
  TempDir place;
  const std::string pack = "cpack -G DEB --config " + BuildDir() + "/CPackConfig.cmake -B " + place.path();
  const Outcome made = Shell(pack, Milliseconds(400000));
  ASSERT_EQ(made.exit, 0) << made.Text();
  Outcome used = RunProgram({SourceDir() + "/tests/cluster/install/packages.sh", place.path()}, Milliseconds(400000));
  EXPECT_EQ(used.exit, 0) << used.Text();
  EXPECT_TRUE(used.out.ends_with("== done\n")) << used.Text();
}

}  // namespace
}  // namespace shoal::test

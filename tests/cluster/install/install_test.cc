// Tests what `cmake --install` installs: the programs, the mount helper, and a library that another project can find
// and use.
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>

#include "tests/cluster/support/cluster.h"
#include "tests/support/paths.h"

namespace shoal::test {
namespace {

TEST(Install, APackageThatOthersBuildWith) {
  auto cluster = Cluster::Start({.mount = false});
  ASSERT_NE(cluster, nullptr);
  TempDir place;
  std::string root = place.path() + "/root", build = place.path() + "/build";
  Outcome installed = Shell("DESTDIR=" + root + " cmake --install " + BuildDir() + " --prefix /usr");
  ASSERT_EQ(installed.exit, 0) << installed.Text();
  const std::string helper = std::filesystem::canonical("/sbin") / "mount.fuse.shoal";
  for (const char* file : {"/usr/bin/shoal", "/usr/bin/shoal-metaserver", "/usr/bin/shoal-etcd",
                           "/usr/bin/shoal-chunkserver", helper.c_str(), "/usr/include/shoal/file_system.h"}) {
    EXPECT_EQ(access((root + file).c_str(), R_OK), 0) << file;
  }
  Outcome version = RunProgram({root + "/usr/bin/shoal", "version", "--json"});
  EXPECT_EQ(version.exit, 0) << version.Text();

  std::string source = SourceDir();
  Outcome built = Shell("cmake -S " + source + "/tests/cluster/install -B " + build + " -DCMAKE_PREFIX_PATH=" + root +
                        "/usr -DHELLO=" + source + "/client/examples/hello.cc && cmake --build " + build);
  ASSERT_EQ(built.exit, 0) << built.Text();
  Outcome hello = RunProgram({build + "/hello", cluster->config()});
  EXPECT_EQ(hello.exit, 0) << hello.Text();
  EXPECT_EQ(hello.out, "hello from libshoal\n");

  // Build and run C programs against the installed library, with the flags from pkg-config.
  const std::string in_c =
      "set -e; cd " + build + "; export PKG_CONFIG_PATH=$(dirname $(find " + root +
      " -name shoal.pc)); run() { gcc -std=c99 -pedantic -Wall -Wextra -Werror -o in_c $1 $(pkg-config "
      "--cflags --libs shoal); LD_LIBRARY_PATH=$(pkg-config --variable=libdir shoal) ./in_c " +
      cluster->config() + "; }; ";
  hello = Shell(in_c + "run " + source + "/client/examples/hello.c");
  EXPECT_EQ(hello.exit, 0) << hello.Text();
  EXPECT_EQ(hello.out, "hello from libshoal in C\n");
  for (const char* program : {"install/calls.c", "formats/client_v2.c", "formats/client_v3.c", "formats/client_v4.c"}) {
    Outcome calls = Shell(fmt::format("{}run {}/tests/cluster/{}", in_c, source, program));
    EXPECT_EQ(calls.exit, 0) << calls.Text();
    EXPECT_EQ(calls.out, "done\n");
  }
  Outcome manual = Shell("LC_ALL=C.UTF-8 man --warnings -l $(find " + root + " -name libshoal.3.gz)");
  EXPECT_EQ(manual.exit, 0) << manual.Text();
  EXPECT_EQ(manual.err, "");

  // A program built for the first release must still run with today's library. That release's symbols were unversioned.
  // So compile with its headers, and link against a stub library that defines only the unversioned names.
  Outcome old = Shell(
      "set -e; cd " + build + "; g++ -std=c++23 -c -I" + source + "/tests/cluster/install/released " + source +
      "/tests/cluster/formats/client_v1.cc -o old.o; nm -u old.o | awk '$2 ~ /5shoal/ { print \".globl \" $2 \"\\n.type \" "
      "$2 \", @function\\n\" $2 \":\" }' >names.s; gcc -shared names.s -Wl,-soname,libshoal.so.0 -o names.so; "
      "g++ old.o ./names.so -o old; LD_LIBRARY_PATH=$(dirname $(find " +
      root + " -name libshoal.so.0)) ./old " + cluster->config());
  EXPECT_EQ(old.exit, 0) << old.Text();
  EXPECT_EQ(old.out, "done\n");
}

// A project that includes Shoal's sources with FetchContent or add_subdirectory must get only the library, built with
// that project's own flags.
TEST(Install, SourcesThatOthersTakeIn) {
  TempDir place;
  const std::string source = SourceDir(), build = place.path() + "/build";
  Outcome configured = Shell("cmake -G Ninja -S " + source + "/tests/cluster/install/fetched -B " + build +
                             " -DFETCHCONTENT_SOURCE_DIR_SHOAL=" + source + " -DHELLO=" + source +
                             "/client/examples/hello.cc -DCMAKE_CXX_FLAGS=-DTHEIRS");
  ASSERT_EQ(configured.exit, 0) << configured.Text();
  Outcome commands = Shell("ninja -C " + build + " -t commands all");
  ASSERT_EQ(commands.exit, 0) << commands.Text();
  for (const char* has : {"libshoal.so", "-DTHEIRS", "client/"})
    EXPECT_NE(commands.out.find(has), std::string::npos) << has;
  for (const char* none :
       {"-Werror", "-Wall", "mold", "ccache", "gtest", "fuse3", "metaserver/ops", "shoal-chunkserver"})
    EXPECT_EQ(commands.out.find(none), std::string::npos) << none;
  EXPECT_EQ(Shell("ctest --test-dir " + build + " -N").out.find("cli_test"), std::string::npos);
  // Compile only the program that uses the library. The library itself would take minutes, and has the same sources and
  // targets as in the normal build.
  Outcome compiled =
      Shell("cd " + build + " && ninja $(ninja -t targets all | sed -n 's/^\\(.*hello.cc.o\\): .*/\\1/p')");
  EXPECT_EQ(compiled.exit, 0) << compiled.Text();
}

}  // namespace
}  // namespace shoal::test

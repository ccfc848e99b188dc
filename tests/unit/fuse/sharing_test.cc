// Tests how the mounts on one machine find the process that serves them all. A pipe stands in for /dev/fuse.
#include "fuse/mounting/sharing.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <thread>

#include "common/base/event_loop.h"

namespace shoal::fuse {
namespace {

class SharingTest : public testing::Test {
 protected:
  SharingTest() { loop_.Start(); }
  ~SharingTest() override { loop_.Stop(); }
  Result<Descriptor> Find(Sharing& sharing) {
    Task<Result<Descriptor>> find = sharing.Find();
    return RunOn(loop_, std::move(find));
  }
  const std::string name_ = "shoal/test/" + std::to_string(getpid());
  EventLoop loop_{"test"};
};

TEST_F(SharingTest, OneHasTheNameAndTheOthersGetItsDescriptor) {
  int ends[2];
  ASSERT_EQ(pipe(ends), 0);
  Sharing first(loop_, name_), second(loop_, name_), third(loop_, name_);
  ASSERT_TRUE(Find(first));
  Result<Descriptor> got;
  std::thread asking([&] { got = Find(second); });  // may ask before `first` offers its descriptor, and must then wait
  int given = 0;
  loop_.Sync([&] { first.Offer(ends[0], {"0:51", true}, [&] { ++given; }); });
  asking.join();
  ASSERT_TRUE(got) << got.error().message;
  ASSERT_TRUE(*got);
  EXPECT_EQ(given, 1);
  EXPECT_EQ(second.facts().device, "0:51");
  EXPECT_TRUE(second.facts().has_top);
  char byte = 0;
  EXPECT_EQ(write(ends[1], "x", 1), 1);
  EXPECT_EQ(read(got->get(), &byte, 1), 1);
  EXPECT_EQ(byte, 'x');

  loop_.Sync([&] { first.End(); });
  Result<Descriptor> next = Find(third);
  ASSERT_TRUE(next);
  EXPECT_FALSE(*next) << "it has the name now";
  loop_.Stop();
  close(ends[0]);
  close(ends[1]);
}

TEST_F(SharingTest, WhoHasTheNameAndDoesNotAnswerIsNotWaitedForLong) {
  Sharing first(loop_, name_), second(loop_, name_, 50ms);
  ASSERT_TRUE(Find(first));
  Result<Descriptor> none = Find(second);
  ASSERT_FALSE(none);
  EXPECT_EQ(none.error().code, ErrorCode::kTimeout);
}

TEST(SharingName, IsTheSameForWhatOneProcessCanServe) {
  MountOptions one, other;
  one.mountpoint = "/mnt/a";
  other.mountpoint = "/mnt/b";
  other.subdir = "/b";
  other.read_only = other.noatime = other.noexec = other.nosymfollow = other.suid = other.dev = true;
  EXPECT_EQ(SharingName("cluster", "", one), SharingName("cluster", "", other));
  EXPECT_NE(SharingName("cluster", "", one), SharingName("another", "", one));
  EXPECT_NE(SharingName("cluster", "", one), SharingName("cluster", "a client key", one));
  other.flush_on_close = true;
  EXPECT_NE(SharingName("cluster", "", one), SharingName("cluster", "", other));
  one.attr_timeout_seconds = 1;
  EXPECT_NE(SharingName("cluster", "", one), SharingName("cluster", "", MountOptions()));
}

TEST(SharingName, WhoAsksForAProcessOfHisOwnGetsOne) {
  MountOptions options;
  EXPECT_EQ(WhyNotShared(options).empty(), geteuid() == 0);
  options.share = false;
  EXPECT_NE(WhyNotShared(options), "");
  options = {};
  options.foreground = true;
  EXPECT_NE(WhyNotShared(options), "");
  options = {};
  options.pid_file = "/run/mount.pid";
  EXPECT_NE(WhyNotShared(options), "");
}

}  // namespace
}  // namespace shoal::fuse

// Supplementary groups of callers.
#include "fuse/base/creds.h"

#include <grp.h>
#include <gtest/gtest.h>
#include <linux/capability.h>
#include <sched.h>
#include <sys/types.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <fstream>

namespace shoal::fuse {
namespace {

using Groups = std::vector<uint32_t>;

TEST(ProcStatus, Groups) {
  EXPECT_EQ(ParseGroups("Name:\tx\nGroups:\t4 24 1000 \nUid:\t1\n"), (Groups{4, 24, 1000}));
  EXPECT_EQ(ParseGroups("Groups:\t\n"), Groups());
  EXPECT_EQ(ParseGroups("NGroups: 7\n"), Groups());
  EXPECT_EQ(ParseGroups(""), Groups());
}

TEST(ProcStatus, OwnGroups) {
  Groups want(static_cast<size_t>(std::max(getgroups(0, nullptr), 0)));
  ASSERT_GE(getgroups(static_cast<int>(want.size()), want.data()), 0);
  Groups got = ParseGroups(ReadProcStatus(static_cast<uint32_t>(getpid())));
  std::ranges::sort(want);
  std::ranges::sort(got);
  EXPECT_EQ(got, want);
}

TEST(ProcStatus, PendingKill) {
  EXPECT_TRUE(ParseKillPending("SigPnd:\t0000000000000100\nShdPnd:\t0000000000000000\n"));
  EXPECT_TRUE(ParseKillPending("SigPnd:\t0000000000000000\nShdPnd:\t0000000000000100\n"));
  EXPECT_FALSE(ParseKillPending("SigPnd:\t0000000000004002\nShdPnd:\t0000000000000000\n"));
  EXPECT_FALSE(ParseKillPending(""));
  EXPECT_FALSE(ParseKillPending(ReadProcStatus(static_cast<uint32_t>(getpid()))));
}

TEST(ProcStatus, OfAProcessThatIsGone) {
  pid_t child = fork();
  if (child == 0) _exit(0);
  waitpid(child, nullptr, 0);
  EXPECT_EQ(ReadProcStatus(static_cast<uint32_t>(child)), "");
  EXPECT_TRUE(MayBeRenaming(static_cast<uint32_t>(child)));
}

TEST(ProcStatus, OfAProcessThatOnlyTheKernelKnows) {
  const auto self = static_cast<uint32_t>(getpid());
  const uint32_t user = geteuid(), other = user + 1;
  EXPECT_TRUE(ReadCred(user, 1, 0).privileges->unseen) << "in another pid namespace";
  EXPECT_TRUE(ReadCred(other, 1, self).privileges->unseen) << "the kernel acts for somebody else";
  const client::Cred cred = ReadCred(user, 1, self);
  EXPECT_EQ(cred.process, self);
  EXPECT_FALSE(cred.privileges && cred.privileges->unseen);
}

TEST(ProcStatus, Capabilities) {
  if (geteuid() != 0) GTEST_SKIP() << "needs root";
  const client::Cred cred = ReadCred(0, 0, static_cast<uint32_t>(getpid()));
  ASSERT_NE(cred.privileges, nullptr);
  EXPECT_TRUE(cred.privileges->capabilities & 1u << CAP_CHOWN);
  EXPECT_TRUE(cred.privileges->mapped_users.empty()) << "they count everywhere";
}

// Its capabilities count for the users and groups that are mapped there.
TEST(ProcStatus, CapabilitiesInAUserNamespace) {
  if (geteuid() != 0) GTEST_SKIP() << "needs root";
  int ready[2], over[2];
  ASSERT_EQ(pipe(ready) + pipe(over), 0);
  const pid_t child = fork();
  if (child == 0) {
    char word = unshare(CLONE_NEWUSER) == 0 ? 'y' : 'n';
    (void)!write(ready[1], &word, 1);
    (void)!read(over[0], &word, 1);
    _exit(0);
  }
  char word = 0;
  ASSERT_EQ(read(ready[0], &word, 1), 1);
  const std::string of_child = "/proc/" + std::to_string(child);
  if (word == 'y') {
    std::ofstream(of_child + "/uid_map") << "0 100000 10\n20 200000 1\n";
    std::ofstream(of_child + "/gid_map") << "0 100000 10\n";
    const client::Cred cred = ReadCred(0, 0, static_cast<uint32_t>(child));
    const client::Privileges privileges = cred.privileges ? *cred.privileges : client::Privileges();
    EXPECT_EQ(privileges.mapped_users, (Groups{100000, 10, 200000, 1}));
    EXPECT_EQ(privileges.mapped_groups, (Groups{100000, 10}));
  }
  EXPECT_EQ(write(over[1], &word, 1), 1);
  EXPECT_EQ(waitpid(child, nullptr, 0), child);
  for (int fd : {ready[0], ready[1], over[0], over[1]}) close(fd);
  if (word != 'y') GTEST_SKIP() << "no user namespaces here";
}

TEST(ProcStatus, OfAThreadThatDoesSomethingElse) { EXPECT_FALSE(MayBeRenaming(static_cast<uint32_t>(getpid()))); }

class CredCacheTest : public testing::Test {
 protected:
  CredCacheTest()
      : cache_([this](uint32_t uid, uint32_t gid, uint32_t pid) {
          ++reads_;
          return client::Cred{
              .uid = uid, .gid = gid, .groups = {pid, group_}, .privileges = privileges_, .process = pid};
        }) {}
  int reads_ = 0;
  uint32_t group_ = 7;
  std::shared_ptr<const client::Privileges> privileges_;
  CredCache cache_;
  CredCache::Clock::time_point now_ = CredCache::Clock::now();
};

TEST_F(CredCacheTest, ReadsOncePerProcessAndSecond) {
  EXPECT_EQ(cache_.Get(5, 6, 100, now_)->groups, (Groups{100, 7}));
  EXPECT_EQ(cache_.Get(5, 6, 100, now_ + std::chrono::milliseconds(999))->uid, 5u);
  EXPECT_EQ(reads_, 1);
  cache_.Get(5, 6, 101, now_);
  EXPECT_EQ(reads_, 2);
  cache_.Get(5, 6, 100, now_ + std::chrono::seconds(1));
  EXPECT_EQ(reads_, 3);
}

TEST_F(CredCacheTest, AProcessThatChangedItsUserIsReadAgain) {
  cache_.Get(5, 6, 100, now_);
  auto cred = cache_.Get(8, 6, 100, now_);
  EXPECT_EQ(cred->uid, 8u);
  EXPECT_EQ(reads_, 2);
}

TEST_F(CredCacheTest, RootIsNotRead) {
  EXPECT_EQ(cache_.Get(0, 0, 100, now_)->groups, Groups());
  EXPECT_EQ(cache_.Get(0, 4, 100, now_)->gid, 4u);
  EXPECT_EQ(reads_, 0);
}

TEST_F(CredCacheTest, WhoHasCapabilitiesIsReadEachTime) {
  privileges_ = std::make_shared<client::Privileges>();
  cache_.Get(5, 6, 100, now_);
  cache_.Get(5, 6, 100, now_);
  EXPECT_EQ(reads_, 2);
}

TEST_F(CredCacheTest, WhoIsRefusedIsReadAgain) {
  const CredPtr before = cache_.Get(5, 6, 100, now_);
  EXPECT_EQ(cache_.Renew(*before, now_), nullptr) << "nothing has changed";
  group_ = 8;
  EXPECT_EQ(cache_.Get(5, 6, 100, now_), before);
  ASSERT_NE(cache_.Renew(*before, now_), nullptr);
  EXPECT_EQ(cache_.Get(5, 6, 100, now_)->groups, (Groups{100, 8}));
  const int reads = reads_;
  EXPECT_EQ(cache_.Renew(client::Cred{}, now_), nullptr);
  EXPECT_EQ(reads_, reads) << "root";
}

TEST_F(CredCacheTest, IsBounded) {
  for (uint32_t pid = 1; pid < 3 * CredCache::kMaxEntries; ++pid) cache_.Get(5, 6, pid, now_);
  EXPECT_LE(cache_.size(), CredCache::kMaxEntries);
}

TEST(Maps, OnlyASharedMappingOfThatFileCounts) {
  const std::string maps =
      "7f00-7f08 rw-s 00000000 00:2f 77                         /mnt/db-shm\n"
      "7f08-7f09 rw-p 00000000 00:2f 78                         /mnt/private\n"
      "7f09-7f0a r--s 00001000 103:100 79                       /mnt/protected\n";
  EXPECT_EQ(SharedMappingIn(maps, "0:47", 77), SharedMapping::kWritable);
  EXPECT_EQ(SharedMappingIn(maps, "0:47", 7), SharedMapping::kNone);
  EXPECT_EQ(SharedMappingIn(maps, "0:48", 77), SharedMapping::kNone);
  EXPECT_EQ(SharedMappingIn(maps, "0:47", 78), SharedMapping::kNone);
  EXPECT_EQ(SharedMappingIn(maps, "259:256", 79), SharedMapping::kReadOnly);
}

}  // namespace
}  // namespace shoal::fuse

// Supplementary groups of callers.
#include "fuse/base/creds.h"

#include <grp.h>
#include <gtest/gtest.h>
#include <linux/capability.h>
#include <sched.h>
#include <sys/fsuid.h>
#include <sys/types.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <fstream>
#include <future>
#include <thread>

#include "common/os/system_calls.h"
#include "fuse/proc/files.h"
#include "fuse/proc/mappings.h"

namespace shoal::fuse {
namespace {

using Groups = std::vector<uint32_t>;
constexpr uint32_t kSomebody = 4711;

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
  EXPECT_FALSE(ReadSystemCall(static_cast<uint32_t>(child)).known());
}

TEST(ProcStatus, OfAProcessThatOnlyTheKernelKnows) {
  const auto self = static_cast<uint32_t>(getpid());
  const uint32_t user = geteuid(), other = user + 1;
  EXPECT_TRUE(ReadCred(other, 1, self).privileges->unseen) << "the kernel acts for somebody else";
  const client::Cred cred = ReadCred(user, 1, self);
  EXPECT_EQ(cred.process, self);
  EXPECT_FALSE(cred.privileges && cred.privileges->unseen);
}

TEST(ProcStatus, OfAnotherThanTheMainThread) {
  std::thread([] {
    const auto thread = static_cast<uint32_t>(ThreadId());
    const client::Cred cred = ReadCred(geteuid(), 1, thread);
    EXPECT_EQ(cred.process, static_cast<uint32_t>(getpid()));
    EXPECT_EQ(cred.thread, thread);
  }).join();
}

TEST(ProcStatus, Capabilities) {
  if (geteuid() != 0) GTEST_SKIP() << "needs root";
  std::thread([] {
    setfsuid(kSomebody);  // changes only this thread, and keeps most capabilities
    const client::Cred cred = ReadCred(kSomebody, 0, static_cast<uint32_t>(ThreadId()));
    ASSERT_NE(cred.privileges, nullptr);
    EXPECT_TRUE(cred.privileges->capabilities & 1u << CAP_SYS_ADMIN);
    EXPECT_TRUE(cred.privileges->mapped_users.empty()) << "they count everywhere";
  }).join();
}

// Its capabilities count for the users and groups that are mapped there.
TEST(ProcStatus, CapabilitiesInAUserNamespace) {
  if (geteuid() != 0) GTEST_SKIP() << "needs root";
  int ready[2], over[2];
  ASSERT_EQ(pipe(ready) + pipe(over), 0);
  const pid_t child = fork();
  if (child == 0) {
    setfsuid(kSomebody);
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
    const client::Cred cred = ReadCred(kSomebody, 0, static_cast<uint32_t>(child));
    const client::Privileges privileges = cred.privileges ? *cred.privileges : client::Privileges();
    EXPECT_EQ(privileges.mapped_users, (Groups{100000, 10, 200000, 1}));
    EXPECT_EQ(privileges.mapped_groups, (Groups{100000, 10}));
  }
  EXPECT_EQ(write(over[1], &word, 1), 1);
  EXPECT_EQ(waitpid(child, nullptr, 0), child);
  for (int fd : {ready[0], ready[1], over[0], over[1]}) close(fd);
  if (word != 'y') GTEST_SKIP() << "no user namespaces here";
}

TEST(ProcStatus, OfAThreadThatDoesSomethingElse) {
  const SystemCall call = ReadSystemCall(static_cast<uint32_t>(ThreadId()));
  EXPECT_TRUE(call.Is(SYS_read));
  EXPECT_FALSE(call.IsRename() || call.IsLink() || call.IsStat());
}

class CredCacheTest : public testing::Test {
 protected:
  using Need = CredCache::Need;
  static constexpr uint32_t kThread = 1u << 30;  // above the kernel's limit, so that no such thread exists

  CredCacheTest() { loop_.Start(); }
  ~CredCacheTest() override { loop_.Stop(); }
  // Returns the credentials that a request would get at the time `later` from now.
  CredPtr Get(uint32_t uid, uint32_t thread, Need need = Need::kRights, Duration later = {}) {
    const CredCache::Sender sender{uid, 6, thread};
    const CredPtr known = cache_.Find(sender, need, CredCache::Clock::now() + later);
    return known ? known : RunOn(loop_, cache_.Read(sender));
  }
  CredPtr Renew(const client::Cred& refused) { return RunOn(loop_, cache_.Renew(refused)); }

  int reads_ = 0;
  uint32_t group_ = 7;
  std::shared_ptr<const client::Privileges> privileges_;
  EventLoop loop_{"test"};
  ProcessReader reader_{loop_};
  CredCache cache_{reader_, [this](uint32_t uid, uint32_t gid, uint32_t thread) {
                     ++reads_;
                     return client::Cred{uid, gid, {group_}, privileges_, thread, thread};
                   }};
};

TEST_F(CredCacheTest, ReadsOncePerThreadAndSecond) {
  const auto before = CredCache::Clock::now();
  const CredPtr cred = Get(5, kThread);
  EXPECT_EQ(cred->groups, Groups{7});
  EXPECT_EQ(cache_.Find({5, 6, kThread}, Need::kRights, before + 999ms), cred);
  Get(5, kThread + 1);
  EXPECT_EQ(reads_, 2);
  Get(5, kThread, Need::kRights, 1s);
  EXPECT_EQ(reads_, 3);
}

TEST_F(CredCacheTest, AThreadThatChangedItsUserIsReadAgain) {
  Get(5, kThread);
  EXPECT_EQ(Get(8, kThread)->uid, 8u);
  EXPECT_EQ(reads_, 2);
}

TEST_F(CredCacheTest, ReadsNothingThatItCanTellOtherwise) {
  const auto self = static_cast<uint32_t>(getpid());
  EXPECT_EQ(Get(0, self)->process, self) << "root's main thread";
  EXPECT_TRUE(Get(5, 0)->privileges->unseen) << "in another pid namespace";
  EXPECT_EQ(Get(0, 0)->privileges, nullptr);
  EXPECT_EQ(Get(5, kThread, Need::kNothing)->uid, 5u);
  EXPECT_EQ(reads_, 0);
  EXPECT_EQ(Get(5, kThread)->groups, Groups{7});
}

TEST_F(CredCacheTest, WhoHasCapabilitiesIsReadForEachCheck) {
  privileges_ = std::make_shared<client::Privileges>();
  const auto before = CredCache::Clock::now();
  Get(5, kThread);
  EXPECT_EQ(cache_.Find({5, 6, kThread}, Need::kRights, before), nullptr);
  EXPECT_NE(cache_.Find({5, 6, kThread}, Need::kProcess, before), nullptr);
}

TEST_F(CredCacheTest, WhoIsRefusedIsReadAgain) {
  const CredPtr before = Get(5, kThread);
  EXPECT_EQ(Renew(*before), nullptr) << "nothing has changed";
  group_ = 8;
  ASSERT_NE(Renew(*before), nullptr);
  EXPECT_EQ(Get(5, kThread, Need::kNothing)->groups, Groups{8});
  const int reads = reads_;
  EXPECT_EQ(Renew(client::Cred{}), nullptr);
  EXPECT_EQ(reads_, reads) << "root";
}

TEST_F(CredCacheTest, IsBounded) {
  for (uint32_t i = 0; i < CredCache::kMaxEntries + 10; ++i) Get(5, kThread + i);
  EXPECT_LE(cache_.size(), CredCache::kMaxEntries);
}

TEST_F(CredCacheTest, AReadThatHangsGetsItsSafeAnswerAndHoldsUpNoOther) {
  std::promise<void> end;
  const auto hang = [ended = end.get_future().share()] {
    ended.wait();
    return 1;
  };
  EXPECT_EQ(RunOn(loop_, reader_.Ask(-1, hang, 50ms)), -1);
  EXPECT_EQ(Get(5, kThread)->groups, Groups{7});
  end.set_value();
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

// Results, buffers, checksums, tasks, loops, metrics, keys.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include <array>
#include <cerrno>
#include <fstream>
#include <future>
#include <random>
#include <thread>

#include "common/base/buffer.h"
#include "common/base/checksum.h"
#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "common/base/log_repeats.h"
#include "common/base/metrics.h"
#include "common/base/result.h"
#include "common/cluster/inventory.h"
#include "common/cluster/lock_range.h"
#include "common/cluster/posix_rules.h"
#include "common/os/file_error.h"
#include "common/rpc/rpc.h"
#include "tests/support/temp_dir.h"

namespace shoal {
namespace {

TEST(ErrorTest, TableKnowsEveryCodeAndRefusesUnknownNumbers) {
  EXPECT_EQ(ErrorErrno(ErrorCode::kNotEmpty), ENOTEMPTY);
  EXPECT_EQ(ErrorName(ErrorCode::kNoSpace), "NO_SPACE");
  EXPECT_TRUE(IsRetryable(ErrorCode::kUnavailable));
  EXPECT_FALSE(IsRetryable(ErrorCode::kNotFound));
  EXPECT_EQ(ErrorFromWire(12345), ErrorCode::kInternal);
  EXPECT_EQ(ErrorFromErrno(ENOSPC), ErrorCode::kNoSpace);
  EXPECT_EQ(ErrorFromErrno(EIO), ErrorCode::kIo);
  EXPECT_EQ(ErrorFromErrno(EDQUOT), ErrorCode::kNoSpace);
  for (int scarce : {EMFILE, ENFILE, ENOMEM}) EXPECT_EQ(ErrorFromErrno(scarce), ErrorCode::kOverloaded);
  for (uint32_t n = 0; n < 100; ++n) {
    if (ErrorFromWire(n) == ErrorCode::kInternal) continue;
    EXPECT_NE(ErrorName(ErrorFromWire(n)), "INTERNAL") << n;
  }
}

// Programs take EAGAIN for "no data yet", and go on with what they have.
TEST(ErrorTest, OnlyALockWouldBlock) {
  for (uint32_t n = 0; n < 100; ++n)
    EXPECT_EQ(ErrorErrno(ErrorFromWire(n)) == EAGAIN, ErrorFromWire(n) == ErrorCode::kWouldBlock) << n;
}

// The block layer's, and what ext4 and XFS say of damaged metadata.
TEST(ErrorTest, WhatADiskSaysIsNoMessageOfTheWire) {
  for (int error : {EIO, EBADMSG, EUCLEAN, ENODATA, ETIMEDOUT, EREMOTEIO, ENOLINK, EILSEQ, EBADE, ENODEV, ENXIO, ETIME,
                    ESTALE, EMSGSIZE, ECANCELED}) {
    EXPECT_EQ(ErrorFromErrno(error), ErrorCode::kIo) << strerror(error);
  }
  for (int error = 1; error < 134; ++error) {
    const ErrorCode code = ErrorFromErrno(error);
    EXPECT_TRUE(code <= ErrorCode::kIo || code == ErrorCode::kOverloaded) << strerror(error);
  }
  for (int error : {EINVAL, EOPNOTSUPP, EBUSY, ENODATA, EUCLEAN, ENOENT}) {
    EXPECT_EQ(FileError(error, "read").code, ErrorCode::kIo) << strerror(error);
  }
  EXPECT_EQ(FileError(ENOMEM, "write").code, ErrorCode::kOverloaded);
  EXPECT_EQ(FileError(EDQUOT, "write").code, ErrorCode::kNoSpace);
  EXPECT_EQ(FileError(EROFS, "write").code, ErrorCode::kReadOnly);
  EXPECT_EQ(FileError(EBADF, "write").code, ErrorCode::kInternal);
  for (int error : {EIO, ENOSPC, ENOMEM, EROFS, EOPNOTSUPP}) {
    EXPECT_EQ(SyncError(error, "sync").code, ErrorCode::kIo) << strerror(error);
  }
}

Status FailsAt(int step) {
  auto part = [step](int n) -> Status {
    if (n == step) return Fail(ErrorCode::kRange, "step " + std::to_string(n));
    return {};
  };
  TRY(part(1));
  TRY(part(2));
  return {};
}

TEST(ErrorTest, TryLeavesWithTheError) {
  EXPECT_TRUE(FailsAt(0));
  EXPECT_EQ(FailsAt(2).error().message, "step 2");
}

TEST(BufferTest, SlicesShareAndOutliveTheWhole) {
  for (size_t size : {1u, 100u, 4096u, 5000u, 1u << 20, 5u << 20}) {
    Buffer slice;
    {
      Buffer b = Buffer::Allocate(size);
      memset(b.mutable_data(), 'a', size);
      b.mutable_data()[size - 1] = 'z';
      EXPECT_TRUE(b.unique());
      slice = b.Slice(size - 1, 1);
      EXPECT_FALSE(b.unique());
    }
    EXPECT_EQ(slice.view(), "z");
    EXPECT_TRUE(slice.unique());
  }
  EXPECT_EQ(Flatten({Buffer::CopyOf("ab"), Buffer(), Buffer::CopyOf("c")}).view(), "abc");
  EXPECT_EQ(Buffer::Zeros(3).view(), std::string_view("\0\0\0", 3));
}

TEST(ChecksumTest, IsXxh3AndABlockNeverHasZero) {
  EXPECT_EQ(Checksum("", 0), 0x2d06800538d394c2ull);  // the reference value of XXH3-64 of nothing
  std::string block(4096, '\0');
  uint64_t sum = BlockChecksum(block.data(), block.size());
  EXPECT_NE(sum, 0u);
  block[4095] ^= 1;
  EXPECT_NE(BlockChecksum(block.data(), block.size()), sum);
}

TEST(ChecksumTest, IsTheSameOnAllProcessors) {
  std::mt19937_64 random(1);
  std::string bytes(5000, '\0');
  for (char& c : bytes) c = static_cast<char>(random());
  for (size_t size = 0; size <= 4200; ++size) {
    const char* const data = bytes.data() + random() % 64;
    for (uint64_t seed : {uint64_t{0}, uint64_t{random()}})
      ASSERT_EQ(Checksum(data, size, seed), XXH3_64bits_withSeed(data, size, seed)) << size;
  }
}

TEST(InventoryTest, ADigestIsTheSameInAllVersions) {
  const ChunkId chunk(0x0001'0000'0000'0105);
  EXPECT_EQ(ReplicaDigest(chunk, ChunkVersion(7), InstanceId(0x0001'0000'0000'0a0b)), 0x6b951ede39ec8e37ull);
}

TEST(ModeBitsTest, TheFirstClassThatFitsDecides) {
  const Ownership file{S_IFREG | 0470, 1, 2};
  const auto grants = [&](uint32_t uid, bool in_group, uint32_t access) {
    return ModeGrants(file, uid, access, [=] { return in_group; });
  };
  EXPECT_TRUE(grants(1, true, R_OK));
  EXPECT_FALSE(grants(1, true, W_OK)) << "the group's bits are not for the owner";
  EXPECT_TRUE(grants(3, true, R_OK | W_OK | X_OK));
  EXPECT_FALSE(grants(3, false, R_OK));
  EXPECT_TRUE(grants(0, false, R_OK | W_OK | X_OK));
  EXPECT_FALSE(ModeGrants({S_IFREG | 0666, 1, 2}, 0, X_OK, [] { return false; })) << "nobody may execute it";
  EXPECT_TRUE(ModeGrants({S_IFDIR | 0666, 1, 2}, 0, X_OK, [] { return false; }));
}

TEST(ModeBitsTest, StickyAndSetIdBits) {
  const Ownership victim{S_IFREG | 0666, 2, 2};
  EXPECT_TRUE(StickyAllows({S_IFDIR | 0777, 1, 1}, victim, 3));
  for (uint32_t uid : {0, 1, 2, 3}) EXPECT_EQ(StickyAllows({S_IFDIR | S_ISVTX | 0777, 1, 1}, victim, uid), uid != 3);
  Ownership file{S_IFREG | 0644, 5, 5}, directory{S_IFDIR | 0755, 5, 5};
  InheritGroup({S_IFDIR | 0755, 1, 7}, &file);
  EXPECT_EQ(file.gid, 5u);
  for (Ownership* made : {&file, &directory}) InheritGroup({S_IFDIR | S_ISGID | 0755, 1, 7}, made);
  EXPECT_EQ(file.gid, 7u);
  EXPECT_EQ(file.mode, S_IFREG | 0644u);
  EXPECT_EQ(directory.mode, S_IFDIR | S_ISGID | 0755u);
  EXPECT_EQ(SetIdsToClear(S_ISUID | S_ISGID | 0755, true), S_ISUID | S_ISGID | 0u);
  EXPECT_EQ(SetIdsToClear(S_ISUID | S_ISGID | 0745, true), S_ISUID | 0u) << "nobody executes it as that group";
  EXPECT_EQ(SetIdsToClear(S_ISGID | 0745, false), S_ISGID | 0u);
}

InitialInode MadeIn(const ParentDirectory& parent, uint32_t mode, bool may_set_group_id = false) {
  return NewInodeIn(parent, {mode, 5, 5}, 027, 3, [=](uint32_t) { return may_set_group_id; });
}

TEST(NewInodeTest, TheUmaskCountsUnlessThereIsADefaultAcl) {
  ParentDirectory parent{.ownership = {S_IFDIR | 0755, 1, 7}};
  EXPECT_EQ(MadeIn(parent, S_IFREG | 0666).ownership.mode, S_IFREG | 0640u);
  parent.has_default_acl = true;
  EXPECT_EQ(MadeIn(parent, S_IFREG | 0666).ownership.mode, S_IFREG | 0666u);
  EXPECT_TRUE(MadeIn(parent, S_IFREG | 0666).inherits_acl);
  EXPECT_FALSE(MadeIn(parent, S_IFLNK | 0777).inherits_acl);
}

TEST(NewInodeTest, NobodyMakesAProgramThatRunsAsAnotherGroup) {
  const ParentDirectory parent{.ownership = {S_IFDIR | S_ISGID | 0777, 1, 7}};
  EXPECT_EQ(MadeIn(parent, S_IFREG | S_ISGID | 0750).ownership.mode, S_IFREG | 0750u);
  EXPECT_EQ(MadeIn(parent, S_IFREG | S_ISGID | 0750, true).ownership.mode, S_IFREG | S_ISGID | 0750u);
  EXPECT_EQ(MadeIn(parent, S_IFREG | S_ISGID | 0740).ownership.mode, S_IFREG | S_ISGID | 0740u);
  EXPECT_EQ(MadeIn(parent, S_IFDIR | 0750).ownership.mode, S_IFDIR | S_ISGID | 0750u);
}

TEST(NewInodeTest, CopiesAreInheritedExceptByTheDirectoriesOfTheRoot) {
  ParentDirectory parent{.ownership = {S_IFDIR | 0755, 1, 7}};
  EXPECT_EQ(MadeIn(parent, S_IFREG).copies, 3u);
  EXPECT_EQ(MadeIn(parent, S_IFDIR).copies, 0u);
  parent.copies = 2;
  EXPECT_EQ(MadeIn(parent, S_IFDIR).copies, 2u);
  EXPECT_EQ(MadeIn(parent, S_IFIFO).copies, 0u);
  parent.is_root = true;
  EXPECT_EQ(MadeIn(parent, S_IFREG).copies, 2u);
  EXPECT_EQ(MadeIn(parent, S_IFDIR).copies, 0u);
}

TEST(LockRangeTest, ConflictsAndCuts) {
  const LockRange held{10, 19, false, 7};
  EXPECT_FALSE(held.ConflictsWith({0, 99, false}));
  EXPECT_TRUE(held.ConflictsWith({19, 19, true}));
  EXPECT_FALSE(held.ConflictsWith({20, LockRange::kEnd, true}));
  EXPECT_FALSE(held.PartBefore({10, 12}));
  EXPECT_FALSE(held.PartBehind({12, 19}));
  EXPECT_EQ(held.PartBefore({12, 14}).value().end, 11u);
  EXPECT_EQ(held.PartBehind({12, 14}).value().start, 15u);
  EXPECT_EQ(held.PartBehind({12, 14}).value().pid, 7u);
  EXPECT_FALSE((LockRange{2, 1}.IsValid()));
  EXPECT_FALSE((LockRange{0, LockRange::kEnd + 1}.IsValid()));
}

Task<int> Add(int a, int b) { co_return a + b; }

Task<int> Sum(int n) {
  int total = 0;
  for (int i = 0; i < n; ++i) total += co_await Add(i, 1);
  co_return total;
}

TEST(TaskTest, DeepAwaitsAndManyOfThem) {
  EventLoop loop("test");
  loop.Start();
  EXPECT_EQ(RunOn(loop, Sum(10000)), 10000 / 2 * 10001);
}

Task<void> WaitFor(OneShot<int>* shot, int* sum) { *sum += co_await *shot; }

Task<int> SleepThenSet(EventLoop* loop) {
  OneShot<int> shot(*loop);
  int sum = 0;
  TaskGroup group(*loop);
  group.Spawn(WaitFor(&shot, &sum));
  co_await loop->Sleep(5ms);
  EXPECT_EQ(sum, 0);
  shot.Set(42);
  shot.Set(1);  // the first counts
  co_await group.Join();
  co_return sum;
}

TEST(LoopTest, OneShotsSleepsAndGroups) {
  EventLoop loop("test");
  loop.Start();
  EXPECT_EQ(RunOn(loop, SleepThenSet(&loop)), 42);
}

TEST(LoopTest, PostsFromManyThreadsAllRunOnTheLoop) {
  EventLoop loop("test", 0us);
  loop.Start();
  int count = 0;
  std::vector<std::thread> threads;
  for (int t = 0; t < 4; ++t) {
    threads.emplace_back([&] {
      for (int i = 0; i < 1000; ++i) {
        loop.Post([&] {
          EXPECT_TRUE(loop.InThisThread());
          ++count;
        });
      }
    });
  }
  for (auto& t : threads) t.join();
  loop.Sync([&] { EXPECT_EQ(count, 4000); });
}

TEST(LoopTest, CoroutinesRunThoughHandlersNeverRunOut) {
  std::function<void()> post_again;
  EventLoop loop("test");
  loop.Start();
  std::atomic<bool> done{false};
  post_again = [&] {
    if (!done) loop.Post(post_again);
  };
  loop.Post(post_again);
  EXPECT_EQ(RunOn(loop, SleepThenSet(&loop)), 42);
  done = true;
  loop.Stop();
}

Task<void> WorkLater(EventLoop* loop, int number, std::vector<int>* done) {
  co_await loop->Yield();
  std::this_thread::sleep_for(1ms);  // stands for work
  done->push_back(number);
}

TEST(LoopTest, HandlersRunAmongManyCoroutinesWhichKeepTheirOrder) {
  constexpr int kMany = 64, kHandler = -1;
  EventLoop loop("test");
  loop.Start();
  TaskGroup group(loop);
  std::vector<int> done;
  const auto post = [](EventLoop* on, std::vector<int>* to) -> Task<void> {
    co_await on->Yield();
    on->Post([to] { to->push_back(int{kHandler}); });
  };
  loop.Sync([&] {
    group.Spawn(post(&loop, &done));
    for (int number = 0; number < kMany; ++number) group.Spawn(WorkLater(&loop, number, &done));
  });
  RunOn(loop, group.Join());
  loop.Stop();
  EXPECT_EQ(done.back(), kMany - 1);
  EXPECT_EQ(std::erase(done, kHandler), 1u);
  EXPECT_TRUE(std::ranges::is_sorted(done));
}

TEST(LoopTest, ACancelledTimerDoesNotFire) {
  EventLoop loop("test");
  loop.Start();
  bool fired = false;
  std::unique_ptr<EventLoop::Timer> timer;
  loop.Sync([&] { timer = loop.RunAfter(1ms, [&] { fired = true; }); });
  loop.Sync([&] { timer.reset(); });
  bool was = fired;
  std::promise<void> later;
  std::unique_ptr<EventLoop::Timer> other;
  loop.Sync([&] { other = loop.RunAfter(20ms, [&] { later.set_value(); }); });
  later.get_future().wait();
  EXPECT_EQ(fired, was);
  loop.Sync([&] { other.reset(); });
}

TEST(LoopTest, WatchesAPipe) {
  EventLoop loop("test", 0us);
  int fds[2];
  ASSERT_EQ(pipe(fds), 0);
  std::promise<char> got;
  loop.Start();
  loop.Sync([&] {
    loop.WatchReadable(fds[0], [&] {
      char c;
      if (read(fds[0], &c, 1) == 1) got.set_value(c);
    });
  });
  ASSERT_EQ(write(fds[1], "k", 1), 1);
  EXPECT_EQ(got.get_future().get(), 'k');
  loop.Stop();
  close(fds[0]);
  close(fds[1]);
}

// As a mount does: the watch only wakes the loop, a poller reads. The loop must get round to its poller.
TEST(LoopTest, APollerReadsWhatAWatchOnlyAnnounces) {
  EventLoop loop("test", 100us);
  int fds[2];
  ASSERT_EQ(pipe2(fds, O_NONBLOCK), 0);
  std::promise<int> all;
  int got = 0;
  loop.AddPoller([&] {
    char c;
    if (read(fds[0], &c, 1) != 1) return false;
    if (++got == 100) all.set_value(got);
    return true;
  });
  loop.WatchReadable(fds[0], [] {});
  loop.Start();
  std::string bytes(100, 'b');
  ASSERT_EQ(write(fds[1], bytes.data(), bytes.size()), 100);
  EXPECT_EQ(all.get_future().get(), 100);
  loop.Stop();
  close(fds[0]);
  close(fds[1]);
}

TEST(LoopTest, AWatchWithoutCallbackEndsEverySleep) {
  int fds[2];
  ASSERT_EQ(pipe2(fds, O_NONBLOCK), 0);
  EventLoop loop("test", 0us);
  std::array<std::promise<void>, 200> got;
  loop.AddPoller([&] {
    uint8_t number;
    if (read(fds[0], &number, 1) != 1) return false;
    got[number].set_value();
    return true;
  });
  loop.WatchReadable(fds[0], nullptr);
  loop.Start();
  for (size_t i = 0; i < got.size(); ++i) {
    std::future<void> arrived = got[i].get_future();
    const auto number = static_cast<uint8_t>(i);
    EXPECT_EQ(write(fds[1], &number, 1), 1);
    arrived.wait();
  }
  loop.Stop();
  close(fds[0]);
  close(fds[1]);
}

TEST(MetricsTest, TextForm) {
  Metrics metrics;
  metrics.counter("shoal_test_total", "Things.", "kind=\"a\"").Add(3);
  metrics.gauge("shoal_test_level", "Level.").Set(-2);
  metrics.gauge_function("shoal_test_asked", "Asked.", [] { return 1.5; });
  Histogram& h = metrics.histogram("shoal_test_seconds", "Latency.");
  h.Record(10us);
  h.Record(16us);
  h.Record(17us);
  h.Record(1000s);
  std::string text = metrics.Text();
  EXPECT_NE(text.find("# TYPE shoal_test_total counter\nshoal_test_total{kind=\"a\"} 3\n"), text.npos);
  EXPECT_NE(text.find("shoal_test_level -2\n"), text.npos);
  EXPECT_NE(text.find("shoal_test_asked 1.5\n"), text.npos);
  EXPECT_NE(text.find("shoal_test_seconds_bucket{le=\"1.6e-05\"} 2\n"), text.npos);
  EXPECT_NE(text.find("shoal_test_seconds_bucket{le=\"3.2e-05\"} 3\n"), text.npos);
  EXPECT_NE(text.find("shoal_test_seconds_bucket{le=\"+Inf\"} 4\n"), text.npos);
  EXPECT_NE(text.find("shoal_test_seconds_count 4\n"), text.npos);
}

TEST(KeyTest, IsPrivateAndChecked) {
  test::TempDir dir;
  std::string path = dir.path() + "/key";
  auto missing = ClusterKey::Load(path);
  ASSERT_FALSE(missing);
  EXPECT_LT(missing.error().message.find("shoal key client"), missing.error().message.find("shoal key create"));
  auto made = ClusterKey::Create(path);
  ASSERT_TRUE(made);
  EXPECT_FALSE(ClusterKey::Create(path));  // never overwritten
  EXPECT_EQ(ClusterKey::Load(path)->bytes, made->bytes);
  std::string digits;
  std::ifstream(path) >> digits;
  std::ranges::transform(digits, digits.begin(), [](unsigned char c) { return std::toupper(c); });
  std::ofstream(path) << "\xef\xbb\xbf\r\n" << digits << " \r\n\r\n";
  auto saved_again = ClusterKey::Load(path);
  ASSERT_TRUE(saved_again) << saved_again.error().message;
  EXPECT_EQ(saved_again->bytes, made->bytes);
  chmod(path.c_str(), 0644);
  EXPECT_FALSE(ClusterKey::Load(path));
  chmod(path.c_str(), 0600);
  std::ofstream(path) << "not a key";
  EXPECT_FALSE(ClusterKey::Load(path));
  chmod(path.c_str(), 0644);  // which is no reason to keep it from others
  EXPECT_NE(ClusterKey::Load(path).error().message.find("is not a cluster key"), std::string::npos);
  EXPECT_NE(ClusterKey::Load(dir.path()).error().message.find("Is a directory"), std::string::npos);
}

TEST(KeyTest, MayNameTheMetaserverAndPlainNetworks) {
  test::TempDir dir;
  const std::string path = dir.path() + "/key", digits(64, 'a');
  ClusterKey key = ClusterKey::Random();
  EXPECT_EQ(key.ToText().size(), 65u);  // as ever, when there is nothing more to say
  key.meta = {{"10.0.0.1", 7600}, {"fd00::1", 7700}};
  key.plain = *PlainNetworks::Parse({"10.0.0.0/24", "fd00::/8"});
  ASSERT_TRUE(key.Save(path));
  EXPECT_FALSE(key.Save(path));
  EXPECT_TRUE(key.Save(path, true));
  auto loaded = ClusterKey::Load(path);
  ASSERT_TRUE(loaded) << loaded.error().message;
  EXPECT_EQ(loaded->bytes, key.bytes);
  EXPECT_EQ(loaded->meta, key.meta);
  EXPECT_EQ(loaded->plain, key.plain);
  // As people save files.
  auto edited =
      ClusterKey::Parse("\xef\xbb\xbf\r\n# our cluster\r\n\r\n  " + digits + " \r\n\r\nMeta=m1 , m2:7601\r\n", "k");
  ASSERT_TRUE(edited) << edited.error().message;
  EXPECT_EQ(edited->meta, (std::vector<Address>{{"m1", 7600}, {"m2", 7601}}));
  const auto why = [&](const std::string& text) {
    auto bad = ClusterKey::Parse(text, "k");
    return bad ? "" : bad.error().message;
  };
  EXPECT_EQ(why("meta = m1\n"),
            "k is not a cluster key (64 hexadecimal digits): copy it again from another server of the cluster");
  EXPECT_EQ(why(digits + "\n" + digits), why("meta = m1\n"));
  EXPECT_EQ(why(digits + "\nmeta = m1:"), "k:2: 'm1:' is not HOST[:PORT]: the port is missing");
  EXPECT_EQ(why(digits + "\nmeat = m1"), "k:2: a key file of this version has 'meta' and 'plain', but no 'meat'");
  // Errors go to logs: the key does not.
  EXPECT_EQ(why(digits + "meta = m1"), "k:1: a key file of this version has 'meta' and 'plain', but no '...meta'");
  EXPECT_EQ(why("meta = m1:" + digits).find(digits), std::string::npos);
}

TEST(PlainNetworksTest, ConnectionsWithinOneMachineOrSubnet) {
  PlainNetworks none, some = *PlainNetworks::Parse({"10.1.0.0/16", "fd00::/8"}),
                      nowhere = *PlainNetworks::Parse({"none"});
  EXPECT_TRUE(none.Allow("127.0.0.1", "127.0.0.2"));
  EXPECT_TRUE(none.Allow("::1", "::1"));
  EXPECT_TRUE(none.Allow("10.1.0.1", "10.1.0.1"));
  EXPECT_FALSE(none.Allow("10.1.0.1", "10.1.0.2"));
  EXPECT_TRUE(some.Allow("10.1.0.1", "10.1.255.2"));
  EXPECT_FALSE(some.Allow("10.1.0.1", "10.2.0.1"));
  EXPECT_FALSE(some.Allow("10.2.0.1", "10.2.0.2"));
  EXPECT_TRUE(some.Allow("fd00::1%eth0", "fdff::2"));
  EXPECT_FALSE(some.Allow("fe80::1", "fe80::2"));
  EXPECT_FALSE(some.Allow("", ""));
  EXPECT_FALSE(nowhere.Allow("127.0.0.1", "127.0.0.1"));
  EXPECT_EQ(some.ToString(), "10.1.0.0/16, fd00::/8");
  EXPECT_EQ(Subnet::Parse("10.0.0.7")->ToString(), "10.0.0.7");
  EXPECT_EQ(Subnet::Parse("0.0.0.0/0")->ToString(), "0.0.0.0/0");
  EXPECT_FALSE(PlainNetworks::Parse({"none", "10.0.0.0/8"}));
  for (const char* bad :
       {"", "/", "10.0.0.0/", "10.0.0.0/33", "10.0.0.0/-1", "10.0.0.0/x", "fd00::/129", "office", "10.0.0/8"})
    EXPECT_FALSE(Subnet::Parse(bad)) << bad;
  auto host = Subnet::Parse("10.0.0.9/24");
  ASSERT_FALSE(host);
  EXPECT_NE(host.error().message.find("did you mean 10.0.0.0/24?"), std::string::npos) << host.error().message;
}

TEST(LogRepeats, LeaveOutOnlyTheSameLineAndSayHowOften) {
  LogRepeats repeats;
  const LogRepeats::Time now{};
  for (uint64_t i = 0; i < LogRepeats::kTimes + 3; ++i)
    EXPECT_EQ(repeats.Pass("again", now).has_value(), i < LogRepeats::kTimes);
  EXPECT_EQ(repeats.Pass("other", now), 0u);
  EXPECT_EQ(repeats.Pass("again", now + LogRepeats::kPeriod), 3u);
}

}  // namespace
}  // namespace shoal

#include "chunkserver/disk/disk_queue.h"

#include <gtest/gtest.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>

#include <filesystem>
#include <fstream>
#include <thread>

#include "chunkserver/disk/unwritten.h"
#include "chunkserver/replica/write_intent.h"
#include "common/os/device.h"
#include "tests/support/eventually.h"
#include "tests/support/fake_files.h"
#include "tests/support/raw_client.h"
#include "tests/support/temp_dir.h"
#include "tests/unit/chunkserver/cluster.h"

namespace shoal {
namespace {

// Tests a DiskQueue with requests (see Hold) that keep running until the test calls Release.
class DiskQueueTest : public testing::Test {
 protected:
  static constexpr int kDepth = 16;
  ~DiskQueueTest() override { Release(); }
  void Hold(DiskQueue::Entrance entrance) {
    entrance.Push([this] {
      ++begun_;
      released_.wait(false);
    });
  }
  void Release() {
    released_ = true;
    released_.notify_all();
  }
  // Checks that exactly `count` blocking requests have started. It first runs a later request for another chunk, which
  // proves that the queue has started all that it is going to.
  void ExpectBegun(int count) {
    std::packaged_task<void()> later([] {});
    const std::future<void> ran = later.get_future();
    queue_.For(ChunkId{1000}).Push(std::move(later));
    ASSERT_EQ(ran.wait_for(30s), std::future_status::ready);
    EXPECT_TRUE(test::Eventually([&] { return begun_ >= count; }));
    EXPECT_EQ(begun_, count);
  }

  std::atomic<int> begun_{0};
  std::atomic<bool> released_{false};
  DiskQueue queue_{4, kDepth};
};

TEST_F(DiskQueueTest, TheOldestRequestCountsWhileOthersFinish) {
  EXPECT_EQ(queue_.LongestRunning(), 0s);
  Hold(queue_.For(ChunkId{1}));
  ASSERT_TRUE(test::Eventually([&] { return queue_.LongestRunning() > 50ms; }));
  ExpectBegun(1);
  EXPECT_GT(queue_.LongestRunning(), 50ms);
  Release();
  EXPECT_TRUE(test::Eventually([&] { return queue_.LongestRunning() == 0s; }));
}

TEST_F(DiskQueueTest, ChunksFillTheDepthAndNoMore) {
  for (uint64_t chunk = 1; chunk <= kDepth + 4; ++chunk) {
    EXPECT_FALSE(queue_.overloaded());
    Hold(queue_.For(ChunkId{chunk}));
  }
  EXPECT_TRUE(queue_.overloaded());
  EXPECT_TRUE(test::Eventually([&] { return begun_ >= kDepth; }));
  EXPECT_EQ(begun_, kDepth);
  Release();
  queue_.Finish();
  EXPECT_EQ(begun_, kDepth + 4);
}

TEST_F(DiskQueueTest, AChunkThatWaitsTakesOneThread) {
  for (int i = 0; i < 2 * kDepth; ++i) Hold(queue_.For(ChunkId{1}));
  ExpectBegun(1);
}

TEST_F(DiskQueueTest, ReadsRunTogetherButPassNoWrite) {
  for (int i = 0; i < 3; ++i) Hold(queue_.ToRead(ChunkId{1}));
  Hold(queue_.For(ChunkId{1}));
  Hold(queue_.ToRead(ChunkId{1}));
  ExpectBegun(3);
}

TEST_F(DiskQueueTest, BackgroundWorkLeavesHalfOfAnIdleDisk) {
  for (uint64_t chunk = 1; chunk <= kDepth; ++chunk) Hold(queue_.For(ChunkId{chunk}, DiskQueue::Priority::kBackground));
  ExpectBegun(kDepth / 2);
}

TEST_F(DiskQueueTest, BackgroundWorkYieldsToClients) {
  Hold(queue_.For(ChunkId{100}));
  for (uint64_t chunk = 1; chunk <= kDepth; ++chunk) Hold(queue_.For(ChunkId{chunk}, DiskQueue::Priority::kBackground));
  Hold(queue_.For(ChunkId{kDepth}));  // a client request overtakes the waiting background request for its chunk
  ExpectBegun(2 + kDepth / 8);
  Release();
  queue_.Finish();
  EXPECT_EQ(begun_, 2 + kDepth);
}

TEST_F(DiskQueueTest, EachChunkKeepsItsOrder) {
  std::array<int, 5> done{};
  for (int i = 0; i < 2000; ++i) {
    for (uint64_t chunk = 0; chunk < done.size(); ++chunk) {
      queue_.ToRead(ChunkId{chunk}).Push([&done, chunk, i] { EXPECT_EQ(done[chunk], i); });
      queue_.For(ChunkId{chunk}).Push([&done, chunk, i] { EXPECT_EQ(done[chunk]++, i); });
    }
  }
  queue_.Finish();
  EXPECT_EQ(std::ranges::count(done, 2000), 5);
}

TEST_F(DiskQueueTest, OverloadRefusesTheLongestListAndThenWhoeverHasOne) {
  constexpr Requester kBusy{1, 1, 1}, kModest{1, 1, 2}, kNew{1, 1, 3};
  Hold(queue_.For(ChunkId{1}).By(kModest));
  for (int i = 1; i < kDepth + 4; ++i) {
    EXPECT_FALSE(queue_.Refuses(kBusy));
    Hold(queue_.For(ChunkId{2}).By(kBusy));
  }
  EXPECT_TRUE(queue_.Refuses(kBusy));
  EXPECT_TRUE(queue_.Refuses({}, DiskQueue::Priority::kBackground));
  EXPECT_FALSE(queue_.Refuses(kModest));
  // Forwarded writes are queued without asking Refuses.
  for (int i = 0; i < 4; ++i) Hold(queue_.For(ChunkId{2}).By(kBusy));
  EXPECT_TRUE(queue_.Refuses(kModest));
  EXPECT_FALSE(queue_.Refuses(kNew));
}

TEST(DiskQueueTurnsTest, AClientPassesAnothersListButNotItsChunksLine) {
  DiskQueue queue(100, 1);
  std::string order;
  const auto push = [&](uint64_t client, uint64_t chunk, char name, Duration time) {
    queue.For(ChunkId{chunk}).By({1, 1, client}).Push([&order, name, time] {
      std::this_thread::sleep_for(time);  // stands for the time that the disk takes
      order += name;
    });
  };
  std::promise<void> all_queued;
  queue.For(ChunkId{100}).Push([&] { all_queued.get_future().wait(); });
  push(1, 1, 'a', 100ms);
  push(1, 2, 'b', 0ms);
  push(1, 3, 'c', 0ms);
  push(2, 3, 'Y', 0ms);
  // After this job, the scheduler keeps the disk idle for client 2's next request, which doesn't come. The other jobs
  // must still run.
  push(2, 4, 'X', 4ms);
  all_queued.set_value();
  queue.Finish();
  EXPECT_EQ(order, "aXbcY");
}

TEST(DiskQueueTurnsTest, AllJobsOfManyClientsEnd) {
  for (const size_t depth : {1, 4}) {
    std::atomic<int> done{0};
    DiskQueue queue(1000, depth);
    for (uint64_t i = 0; i < 200; ++i) {
      const Requester who{1 + i % 2, i % 3, i % 5};
      const auto priority = i % 11 ? DiskQueue::Priority::kClient : DiskQueue::Priority::kBackground;
      queue.For(ChunkId{i % 7}, priority).By(who).Push([&, who] {
        std::this_thread::sleep_for(1ms);  // stands for the time that the disk takes
        queue.ToSync(who).Push([&] { ++done; });
      });
    }
    EXPECT_TRUE(test::Eventually([&] { return done == 200; }));
  }
}

TEST(DiskMeterTest, CountsTheWaitBehindTheSameChunk) {
  DiskMeter meter("/data");
  DiskQueue queue(4, 4, &meter);
  std::promise<void> both_queued;
  queue.For(ChunkId{1}).Push([&] {
    both_queued.get_future().wait();
    std::this_thread::sleep_for(50ms);  // stands for the time that the disk takes
  });
  queue.For(ChunkId{1}).Push([] {});
  both_queued.set_value();
  queue.Finish();
  EXPECT_GE(meter.totals().waited, 50ms);
}

using CopyPriorityTest = test::ClusterTest;

TEST_F(CopyPriorityTest, ARepairYieldsAtItsSourceAndARecoveryDoesNot) {
  RpcContext context;
  context.key = ClusterKey::ForTest();
  context.role = pb::ROLE_CHUNKSERVER;
  context.cluster_uuid = "cluster-1";
  std::atomic<int> background{0}, urgent{0};
  Dispatcher dispatcher;
  dispatcher.On(pb::READ_TABLE, [](Request request) {
    pb::ReadTableResponse table;
    table.set_blocks(kBlocksPerChunk);
    request.Answer(table, {Buffer::CopyOf(std::string(kBlocksPerChunk * sizeof(uint64_t), 'x'))});
  });
  dispatcher.On(pb::READ_CHUNK, [&](Request request) {
    pb::ReadChunkRequest read;
    ASSERT_TRUE(request.Parse(read));
    ++(read.background() ? background : urgent);
  });
  RpcServer source({&meta_->loop()}, context, dispatcher);
  StopMember(2);
  ASSERT_TRUE(source.Listen({"127.0.0.1", members_[2].port}));
  for (const bool repair : {false, true}) {
    pb::ReplicateRequest copy = CopyRequest(0, 2, 7);
    copy.set_take_behind(repair);
    EXPECT_FALSE(Order<pb::ReplicateResponse>(0, pb::REPLICATE, copy));
    EXPECT_EQ(background, repair ? 1 : 0);
  }
  EXPECT_TRUE(Write({1}, 7, 0, "old") && Freeze(1, 7, 2));
  EXPECT_FALSE(Raise(1, 7, 2, 2, 2));
  EXPECT_EQ(urgent, 2);
  source.Stop();
}

using OriginTest = test::ClusterTest;

TEST_F(OriginTest, AForwardedWriteNamesItsClientWhateverThatHasSaid) {
  RpcContext context;
  context.key = ClusterKey::ForTest();
  context.role = pb::ROLE_CHUNKSERVER;
  context.cluster_uuid = "cluster-1";
  std::vector<Requester> origins;
  Dispatcher dispatcher;
  dispatcher.On(pb::WRITE_CHUNK, [&](Request request) {
    pb::WriteChunkRequest write;
    ASSERT_TRUE(request.Parse(write));
    origins.push_back({write.origin().key(), write.origin().machine(), write.origin().client()});
    request.Answer(pb::WriteChunkResponse());
  });
  RpcServer tail({&meta_->loop()}, context, dispatcher);
  StopMember(2);
  ASSERT_TRUE(tail.Listen({"127.0.0.1", members_[2].port}));
  EXPECT_TRUE(Write({0, 1, 2}, 7, 0, "one"));
  pb::WriteChunkRequest write = WriteRequest({1, 2}, 8, 0, "two");
  write.set_create(true);
  write.mutable_origin()->set_key(99);
  EXPECT_TRUE(Send(1, write, "two"));
  test::Raw other({"127.0.0.1", members_[1].port}, ClusterKey::ForTest());
  write.set_chunk(9);
  EXPECT_TRUE(other.Ask<pb::WriteChunkResponse>(pb::WRITE_CHUNK, write, {Buffer::CopyOf("two")}));
  tail.Stop();
  ASSERT_EQ(origins.size(), 3u);
  EXPECT_EQ(origins[0].key, 1u);
  EXPECT_EQ(origins[1], origins[0]);
  EXPECT_EQ(origins[2].machine, origins[0].machine);
  EXPECT_NE(origins[2].client, origins[0].client);
}

class WriteOutTest : public test::ClusterTest {
 protected:
  struct FailingFiles : test::FakeFiles {
    Status WriteOut(const std::string&, uint64_t) override { return Fail(ErrorCode::kIo, "write-back has failed"); }
  };
  static std::vector<std::unique_ptr<test::FakeFiles>> OneDisk() {
    std::vector<std::unique_ptr<test::FakeFiles>> files;
    EXPECT_TRUE(files.emplace_back(std::make_unique<FailingFiles>())->CreateDirectory("/data"));
    files[0]->cached = false;
    return files;
  }
  WriteOutTest() : ClusterTest(1, OneDisk()) {}
};

TEST_F(WriteOutTest, AWriterDoesItOnlyWhileOthersReadAndAFailureLosesTheReplica) {
  for (uint32_t i = 0; i < 100; ++i) ASSERT_TRUE(Write({0}, 7, i * kBlockSize, "x") && Read(0, 7, 0, 1));
  ASSERT_TRUE(Write({0}, 8, 0, "x"));
  test::Raw other({"127.0.0.1", members_[0].port}, ClusterKey::ForTest());
  pb::ReadChunkRequest read;
  read.set_chunk(8);
  read.set_instance(100);
  read.set_length(kBlockSize);
  for (int i = 0; i < 200; ++i) {
    ASSERT_TRUE(other.Ask<pb::ReadChunkResponse>(pb::READ_CHUNK, read));
    if (!Write({0}, 7, 0, "y")) break;
  }
  EXPECT_FALSE(Sync(0, 7));
  ASSERT_TRUE(test::Eventually([&] { return !meta_->bad_reports().empty(); }));
}

// The chunkserver must not force the write-back of a replica whose file it has closed. If that failed, the descriptor
// that a later sync opens would not report the error.
TEST_F(WriteOutTest, AFileThatIsClosedIsLeftAlone) {
  open_files_ = 1;
  KillMember(0);
  Restart(0);
  ASSERT_TRUE(Write({0}, 8, 0, "x"));
  test::Raw other({"127.0.0.1", members_[0].port}, ClusterKey::ForTest());
  pb::ReadChunkRequest read;
  read.set_chunk(8);
  read.set_instance(100);
  read.set_length(kBlockSize);
  ASSERT_TRUE(other.Ask<pb::ReadChunkResponse>(pb::READ_CHUNK, read));
  ASSERT_TRUE(Write({0}, 7, 0, "y") && Sync(0, 7));
  // Write to other chunks until the disk has so much unflushed data that the oldest replica, chunk 7, is due for
  // write-back.
  for (uint64_t i = 0; i <= Unwritten::kPerDisk / Unwritten::kLeastPerRange; ++i) {
    ASSERT_TRUE(other.Ask<pb::ReadChunkResponse>(pb::READ_CHUNK, read));
    (void)Write({0}, 10 + i % 16, 0, "z");
  }
  EXPECT_EQ(Read(0, 7, 0, 1).value_or("lost"), "y");
}

// Returns the error code of WriteOut when sync_file_range fails with the errno `error`. A seccomp filter injects that
// error. It can't be removed again, so the call runs on a thread of its own.
ErrorCode CodeOfWriteOut(const std::string& path, uint32_t error) {
  ErrorCode code = ErrorCode::kOk;
  std::thread([&] {
    sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_sync_file_range, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | error),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const sock_fprog filter{std::size(steps), steps};
    ASSERT_EQ(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
    ASSERT_EQ(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter), 0);
    if (const Status written = RealFiles().WriteOut(path, 0); !written) code = written.error().code;
  }).join();
  return code;
}

TEST(WriteOutErrors, AllButARefusalOfTheCallMeanLostWrites) {
  const test::TempDir dir;
  const std::string path = dir.path() + "/replica";
  std::ofstream(path) << "bytes";
  for (const uint32_t error : {EIO, ENOSPC, ENODATA, ENOLINK, ETIMEDOUT})
    EXPECT_EQ(CodeOfWriteOut(path, error), ErrorCode::kIo) << error;
  EXPECT_EQ(CodeOfWriteOut(path, ENOSYS), ErrorCode::kNotSupported);
}

TEST(DeviceTest, DepthFollowsWhatIsBelow) {
  namespace fs = std::filesystem;
  const test::TempDir dir;
  const fs::path sys = dir.path();
  fs::create_directories(sys / "dev/block");
  unsigned number = 0;
  const auto depth_of = [&](const std::string& name, const std::string& file, int value,
                            const std::vector<std::string>& below = {}) {
    fs::create_directories(sys / name / "queue");
    fs::create_directories(sys / name / "slaves");
    std::ofstream(sys / name / file) << value << "\n";
    for (const fs::path part : below) fs::create_symlink(sys / part, sys / name / "slaves" / part.filename());
    fs::create_symlink(sys / name, sys / ("dev/block/8:" + std::to_string(++number)));
    return DepthOfDevice(makedev(8, number), sys);
  };
  EXPECT_EQ(depth_of("nvme0n1", "queue/rotational", 0), kSolidDepth);
  EXPECT_EQ(depth_of("virtio1/block/vda", "queue/rotational", 1), kSolidDepth);
  EXPECT_EQ(depth_of("sda", "queue/rotational", 1), kSpinningDepth);
  EXPECT_EQ(depth_of("sdb", "queue/rotational", 1), kSpinningDepth);
  EXPECT_EQ(depth_of("sda/sda1", "partition", 1), kSpinningDepth);
  EXPECT_EQ(depth_of("sda/sda2", "partition", 2), kSpinningDepth);
  EXPECT_EQ(depth_of("dm-1", "queue/rotational", 1, {"sda/sda1", "sda/sda2"}), kSpinningDepth);
  EXPECT_EQ(depth_of("md0", "queue/rotational", 1, {"sda/sda1", "sdb"}), 2 * kSpinningDepth);
  EXPECT_EQ(depth_of("dm-0", "queue/rotational", 1, {"md0", "nvme0n1"}), kSolidDepth);
  EXPECT_EQ(DepthOfDevice(makedev(0, 40), sys), kUnknownDepth);
}

class IntentSlotsTest : public testing::Test {
 protected:
  WriteIntent::Hold Note(uint64_t chunk, uint64_t checksum) {
    return intent_->Note(ChunkId{chunk}, InstanceId{1}, {{0, checksum}}).value();
  }
  // Returns the block checksums of the unfinished writes that a restarted chunkserver would find in the intent file.
  std::vector<uint64_t> Left() {
    std::vector<uint64_t> sums;
    const auto next = WriteIntent::Open(files_, "/intent").value();
    for (const auto& left : next->left_behind()) sums.push_back(left.changes.at(0).checksum);
    return sums;
  }
  test::FakeFiles files_;
  std::unique_ptr<WriteIntent> intent_ = WriteIntent::Open(files_, "/intent").value();
};

TEST_F(IntentSlotsTest, AllWritesUnderWayAreFoundAndOnlyTheLastOfEachReplica) {
  {
    const auto first = Note(1, 11), second = Note(2, 21), third = Note(3, 31);
    EXPECT_EQ(Left(), (std::vector<uint64_t>{11, 21, 31}));
  }
  Note(3, 32);
  intent_ = WriteIntent::Open(files_, "/intent").value();
  Note(2, 22);
  Note(4, 41);
  EXPECT_EQ(Left(), (std::vector<uint64_t>{41, 22, 32}));
}

TEST_F(IntentSlotsTest, OnAFullDiskWritesTakeTurns) {
  WriteIntent::Hold first = Note(1, 11);
  std::atomic<bool> refused{false};
  files_.fails = [&](const std::string& call, const std::string&) {
    return call == "write" && !refused.exchange(true) ? ENOSPC : 0;
  };
  std::jthread second([&] { Note(2, 21); });
  EXPECT_TRUE(test::Eventually([&] { return refused.load(); }));
  EXPECT_EQ(Left(), std::vector<uint64_t>{11});
  first.reset();
  second.join();
  EXPECT_EQ(Left(), std::vector<uint64_t>{21});
}

}  // namespace
}  // namespace shoal

// Tests direct I/O, by which large reads and writes bypass the page cache: when it is used, and that it gives the same
// bytes as buffered I/O.
#include "chunkserver/replica/direct_io.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <future>

#include "chunkserver/replica/layout.h"
#include "common/os/uncached.h"
#include "tests/support/eventually.h"
#include "tests/support/temp_dir.h"
#include "tests/unit/chunkserver/cluster.h"

namespace shoal {
namespace {

using test::RandomBytes;

constexpr size_t kMiB = 1 << 20;

std::span<const uint8_t> BytesOf(std::string_view text) {
  return {reinterpret_cast<const uint8_t*>(text.data()), text.size()};
}

// Simulates a disk on which each write takes `per_write_`. DirectIo reads a fake clock, which advances only by those
// writes or when a test moves it.
class DirectIoPaceTest : public testing::Test {
 protected:
  DirectIoPaceTest() {
    files_.before = [this](const std::string&, const std::string&) { now_ += per_write_; };
    file_ = std::move(*files_.Open("/r", Files::Mode::kCreate));
    direct_.Enable(bytes_);
  }
  // Makes `count` writes of 1 MiB, which each take the time `each`. Returns how many of them used direct I/O.
  uint64_t WriteMiBs(int count, Duration each) {
    per_write_ = each;
    const uint64_t before = bytes_.value();
    for (int i = 0; i < count; ++i) EXPECT_TRUE(direct_.Write(*file_, 0, std::array{BytesOf(data_)}).has_value());
    return (bytes_.value() - before) / kMiB;
  }

  static inline DirectIo::Time now_;
  const std::string data_ = RandomBytes(kMiB, 1);
  Duration per_write_{0};
  test::FakeFiles files_;
  std::unique_ptr<DiskFile> file_;
  Counter bytes_;
  DirectIo direct_{[] { return now_; }};
};

TEST_F(DirectIoPaceTest, OnlyLargeRequestsSuit) {
  EXPECT_TRUE(direct_.Suits(DirectIo::kSmallest));
  EXPECT_FALSE(direct_.Suits(DirectIo::kSmallest - kBlockSize));
  EXPECT_FALSE(DirectIo().Suits(kMiB)) << "it was not enabled";
}

TEST_F(DirectIoPaceTest, AFastDiskMakesUpForAStall) {
  for (int stall = 0; stall < 3; ++stall) {
    EXPECT_EQ(WriteMiBs(1, 400ms), 1u);
    EXPECT_EQ(WriteMiBs(250, 400us), 250u);
  }
}

TEST_F(DirectIoPaceTest, ASlowDiskIsLeftToThePageCacheAndTriedAgain) {
  EXPECT_EQ(WriteMiBs(500, 400us), 500u) << "which earns it no credit";
  for (int time = 0; time < 2; ++time) {
    EXPECT_EQ(WriteMiBs(100, 22ms), 26u);
    direct_.Resume(0);
    EXPECT_FALSE(direct_.Suits(kMiB)) << "it is too early";
    now_ += DirectIo::kPause;
    direct_.Resume(DirectIo::kIdleBytes + 1);
    EXPECT_FALSE(direct_.Suits(kMiB)) << "the disk has too much to write";
    direct_.Resume(DirectIo::kIdleBytes);
  }
}

TEST_F(DirectIoPaceTest, ASolidDiskStaysDirectWhileItsDeviceIsFastAsAWhole) {
  DeviceWork work;
  uint64_t sharers = 3;
  files_.before = [&](const std::string&, const std::string&) {
    now_ += per_write_;
    work = {work.bytes + sharers * kMiB, work.busy_ms + per_write_ / 1ms};
  };
  direct_.Enable(bytes_, [&] { return work; });
  EXPECT_EQ(WriteMiBs(500, 9ms), 500u) << "three servers share 350 MB/s";
  sharers = 1;
  EXPECT_LT(WriteMiBs(500, 9ms), 200u) << "the device is waiting, not working";
}

TEST_F(DirectIoPaceTest, TimeWithManyRequestsUnderWayDoesNotCount) {
  int outer = 0;
  // Each write starts the next from inside this hook, until kDeep writes are in flight. Only then does the clock
  // advance, by enough to make the disk look slow.
  files_.before = [&](const std::string&, const std::string&) {
    if (++outer < DirectIo::kDeep) WriteMiBs(1, {});
    else now_ += 2 * DirectIo::kSlack;
  };
  WriteMiBs(1, {});
  EXPECT_FALSE(direct_.paused());
  WriteMiBs(1, {});
  EXPECT_TRUE(direct_.paused()) << "this one was alone";
}

// Mixes direct and buffered reads and writes at random on one real file, with aligned and unaligned buffers. Checks
// that each read returns what was written last.
void ExpectOneContent(const std::string& path) {
  constexpr size_t kBlocks = 1024;
  const auto file = RealFiles().Open(path, Files::Mode::kCreate).value();
  ASSERT_TRUE(file->Truncate(kBlocks * kBlockSize).has_value());
  std::string expected(kBlocks * kBlockSize, '\0');
  std::mt19937_64 random(1);
  for (int step = 0; step < 300; ++step) {
    const size_t first = random() % kBlocks, offset = first * kBlockSize;
    const size_t length = (1 + random() % std::min<size_t>(256, kBlocks - first)) * kBlockSize;
    const bool direct = random() % 2;
    Buffer memory = Buffer::CopyOf(RandomBytes(length + 1, random())).Slice(random() % 2, length);
    if (random() % 2) {
      const size_t cut = (random() % (length / kBlockSize)) * kBlockSize;
      const std::array pieces{memory.bytes().first(cut), memory.bytes().subspan(cut)};
      const Status written = direct ? file->WriteDirect(offset, pieces) : file->Write(offset, memory.bytes());
      ASSERT_TRUE(written.has_value()) << written.error().message;
      expected.replace(offset, length, memory.view());
    } else {
      const std::span<uint8_t> into(memory.mutable_data(), length);
      ASSERT_EQ(direct ? file->ReadDirect(offset, into) : file->Read(offset, into), length);
      ASSERT_TRUE(memory.view() == std::string_view(expected).substr(offset, length)) << "step " << step;
    }
  }
}

TEST(DirectFileTest, DirectAndCachedCallsSeeEachOther) {
  const test::TempDir dir;
  ExpectOneContent(dir.path() + "/file");
}

// Direct and buffered calls must also agree on tmpfs, which refuses O_DIRECT before Linux 6.6, and since then accepts
// it without effect.
TEST(DirectFileTest, SoTheyDoWhereThereIsNoDisk) {
  const std::string path = "/dev/shm/shoal-test-" + std::to_string(getpid());
  ExpectOneContent(path);
  EXPECT_EQ(unlink(path.c_str()), 0);
}

TEST(DirectFileTest, AFileThatWasOpenedToBeReadIsNotWritten) {
  const test::TempDir dir;
  const std::string path = dir.path() + "/file";
  ASSERT_TRUE(RealFiles().Open(path, Files::Mode::kCreate).has_value());
  const auto file = RealFiles().Open(path, Files::Mode::kRead).value();
  EXPECT_EQ(file->WriteDirect(0, std::array{BytesOf(RandomBytes(kMiB, 1))}).error().code, ErrorCode::kReadOnly);
  EXPECT_EQ(file->Size(), 0u);
}

TEST(DirectFileTest, LookingAtTheCacheChangesNoInode) {
  const test::TempDir dir;
  const std::string path = dir.path() + "/file";
  const auto file = RealFiles().Open(path, Files::Mode::kCreate).value();
  ASSERT_TRUE(file->Write(0, BytesOf(RandomBytes(kMiB, 1))).has_value());
  const timespec long_ago[2] = {{1, 0}, {2, 0}};
  ASSERT_EQ(utimensat(AT_FDCWD, path.c_str(), long_ago, 0), 0);
  file->IsCached(0, kMiB);
  struct stat st {};
  ASSERT_EQ(stat(path.c_str(), &st), 0);
  EXPECT_EQ(st.st_atime, 1);
}

TEST(DirectFileTest, ThePageCacheGetsNothing) {
  const test::TempDir dir;
  const std::string path = dir.path() + "/file";
  const auto file = RealFiles().Open(path, Files::Mode::kCreate).value();
  Buffer memory = Buffer::CopyOf(RandomBytes(kMiB, 1));
  ASSERT_TRUE(file->WriteDirect(0, std::array{memory.bytes()}).has_value());
  struct statx st {};
  if (statx(AT_FDCWD, path.c_str(), 0, STATX_DIOALIGN, &st) != 0 || st.stx_dio_offset_align == 0)
    GTEST_SKIP() << dir.path() << " has no direct I/O";
  ASSERT_EQ(file->ReadDirect(0, {memory.mutable_data(), kMiB}), kMiB);
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  EXPECT_EQ(Residence(fd, 0, kMiB), Cached::kNone);
  close(fd);
  // A buffered write leaves dirty pages, which can't be evicted yet, so IsCached must report exactly that half.
  ASSERT_TRUE(file->Write(0, memory.bytes().first(kMiB / 2)).has_value());
  EXPECT_TRUE(file->IsCached(0, kMiB / 2));
  EXPECT_FALSE(file->IsCached(0, kMiB));
}

class DirectChainTest : public test::ClusterTest {
 protected:
  DirectChainTest() : ClusterTest(2, {}, 64 << 10) {}
  uint64_t Direct(size_t member) { return Metric(member, "shoal_chunkserver_direct_bytes_total"); }
  const std::string bytes_ = RandomBytes(kMiB, 1);
};

TEST_F(DirectChainTest, WholeBlocksOfALargeWriteAreDirect) {
  ASSERT_TRUE(Write({0, 1}, 7, 0, "packed at first").has_value());
  EXPECT_EQ(Direct(0), 0u);
  ASSERT_TRUE(Write({0, 1}, 7, 100, bytes_).has_value());
  for (size_t member : {0u, 1u}) {
    EXPECT_EQ(Direct(member), kMiB - kBlockSize);
    EXPECT_EQ(Read(member, 7, 0, 15), "packed at first");
    EXPECT_TRUE(Read(member, 7, 100, kMiB / 2) == bytes_.substr(0, kMiB / 2));
  }
}

TEST(JoinWritesTest, OnlyWholeBlocksThatFollowEachOtherAreJoined) {
  const auto write = [](uint32_t offset, uint32_t length = kMiB) {
    return WriteOperation{.ranges = {{offset, length}}, .payload = Buffer::Zeros(length)};
  };
  EXPECT_FALSE(CanJoinWrites(write(0), write(2 * kMiB)));
  EXPECT_FALSE(CanJoinWrites(write(0), write(kMiB, kMiB - 1)));
  EXPECT_FALSE(CanJoinWrites(write(1), write(kMiB + 1)));
  EXPECT_FALSE(CanJoinWrites(write(0), {.kind = WriteOperation::Kind::kZero, .ranges = {{kMiB, kMiB}}}));
  WriteOperation joined = write(0);
  for (uint32_t at = kMiB; CanJoinWrites(joined, write(at)); at += kMiB) JoinWrites(&joined, write(at));
  EXPECT_EQ(joined.ranges.size(), 4u) << "an overwrite of more would not fit into its intent";
}

// Sends five consecutive writes to one chunk. The last four queue up at chunkserver 0, whose disk is held busy with the
// first.
class PiledWritesTest : public DirectChainTest {
 protected:
  static constexpr uint32_t kPiece = DirectIo::kSmallest, kAll = 5 * kPiece;
  // Sends the five writes, and returns how many have succeeded. Chunkserver 0's disk writes to the replica file fail
  // from number `fails_from` on, counted from 1.
  int WriteStream(uint64_t chunk, const std::string& bytes, int fails_from = INT_MAX) {
    const uint64_t forwarded = Metric(0, "shoal_chunkserver_forwarded_writes_total");
    const auto piled = std::make_shared<std::promise<void>>();
    const auto calls = std::make_shared<std::atomic<int>>();
    members_[0].files->fails = [=, ready = piled->get_future().share(), file = PathOf(0, chunk)](
                                   const std::string& call, const std::string& path) {
      if (call != "write" || path != file) return 0;
      ready.wait();
      return ++*calls >= fails_from ? EIO : 0;
    };
    std::vector<std::future<Status>> answers;
    for (uint32_t at = 0; at < kAll; at += kPiece) {
      pb::WriteChunkRequest message = WriteRequest({0, 1}, chunk, at, bytes.substr(at, kPiece));
      answers.push_back(std::async([=, this] { return Send(0, message, bytes.substr(at, kPiece)); }));
      EXPECT_TRUE(test::Eventually(
          [&] { return Metric(0, "shoal_chunkserver_forwarded_writes_total") == forwarded + answers.size(); }));
    }
    piled->set_value();
    const auto succeeded = std::ranges::count_if(answers, [](auto& answer) { return answer.get().has_value(); });
    members_[0].files->fails = nullptr;
    calls_ = *calls;
    return static_cast<int>(succeeded);
  }
  const std::string old_ = RandomBytes(kAll, 2), new_ = RandomBytes(kAll, 3);
  int calls_ = 0;
};

TEST_F(PiledWritesTest, ShareOneUpdateOfTheTableAndOutlastAPowerCut) {
  ASSERT_TRUE(Write({0, 1}, 7, 0, old_).has_value());
  ASSERT_EQ(WriteStream(7, new_), 5);
  EXPECT_LE(calls_, 5 + 2) << "five pieces of data, and the table at most twice";
  ASSERT_TRUE(Sync(0, 7).has_value());
  CutPower(0);
  Restart(0);
  EXPECT_TRUE(Stored(0, 7, kAll) == new_);
  EXPECT_TRUE(Read(1, 7, 0, kAll) == new_);
}

TEST_F(PiledWritesTest, WhatWasAcknowledgedIsThereWhereverTheDiskStops) {
  for (int fails_from = 1, succeeded = 0; succeeded < 5; ++fails_from) {
    const uint64_t chunk = 100 + fails_from;
    ASSERT_TRUE(Write({0, 1}, chunk, 0, old_, true, true).has_value());
    succeeded = WriteStream(chunk, new_, fails_from);
    const std::string stored = Stored(0, chunk, kAll);
    for (uint32_t at = 0; at < kAll; at += kBlockSize) {
      const std::string_view block = std::string_view(stored).substr(at, kBlockSize);
      const bool may_be_old = at >= succeeded * kPiece;
      ASSERT_TRUE(block == new_.substr(at, kBlockSize) || (may_be_old && block == old_.substr(at, kBlockSize)))
          << "block at " << at << " after a failure of call " << fails_from;
    }
    KillMember(0);
    Restart(0);
  }
}

TEST_F(DirectChainTest, ThePageCacheWritesEachFinishedStretchBackAtOnce) {
  ASSERT_TRUE(Write({1}, 8, 15 * kMiB, bytes_, true, true).has_value());
  EXPECT_EQ(members_[1].files->write_back_started, 0u) << "it writes directly";
  buffered_io_ = true;
  for (const size_t member : {0u, 1u}) {
    disk_depth_ = member == 0 ? kSolidDepth : kSpinningDepth;
    StopMember(member);
    Restart(member);
  }
  for (uint32_t at = 0; at < 33 * kMiB; at += kMiB) ASSERT_TRUE(Write({0, 1}, 7, at, bytes_).has_value());
  EXPECT_TRUE(test::Eventually([&] { return members_[0].files->write_back_started == 32 * kMiB; }));
  EXPECT_EQ(members_[1].files->write_back_started, 0u) << "its disk spins";

  pb::WriteChunkRequest scattered = WriteRequest({0}, 7, 0, bytes_);
  scattered.mutable_segments(0)->set_length(kMiB / 2);
  *scattered.add_segments() = scattered.segments(0);
  scattered.mutable_segments(1)->set_offset(20 * kMiB);
  ASSERT_TRUE(Send(0, scattered, bytes_).has_value());
  ASSERT_TRUE(Sync(0, 7).has_value());
  EXPECT_EQ(members_[0].files->write_back_started, 32 * kMiB) << "a scattered write finishes no stretch";
}

TEST_F(DirectChainTest, OnlyTheFirstReadOfWhatIsNotCachedIsDirect) {
  for (uint64_t chunk : {7u, 8u}) ASSERT_TRUE(Write({0}, chunk, 0, bytes_).has_value());
  const uint64_t written = Direct(0);
  EXPECT_TRUE(Read(0, 7, 0, kMiB) == bytes_);
  EXPECT_EQ(Direct(0), written);
  members_[0].files->cached = false;
  for (int time = 0; time < 2; ++time) {
    EXPECT_TRUE(Read(0, 8, 0, kMiB) == bytes_);
    EXPECT_EQ(Direct(0), written + kMiB);
  }
}

TEST_F(DirectChainTest, ABadSectorCostsADirectReadOneBlock) {
  ASSERT_TRUE(Write({0}, 7, 0, bytes_).has_value());
  members_[0].files->cached = false;
  members_[0].files->MakeUnreadable(PathOf(0, 7), kDataOffset + 3 * kBlockSize);
  pb::ReadChunkRequest request;
  request.set_chunk(7);
  request.set_length(kMiB);
  const auto read = Call<pb::ReadChunkResponse>(0, pb::READ_CHUNK, request);
  ASSERT_TRUE(read.has_value()) << read.error().message;
  EXPECT_EQ(Direct(0), 2 * kMiB);
  EXPECT_TRUE(read->payload.view() == std::string(bytes_).replace(3 * kBlockSize, kBlockSize, kBlockSize, '\0'));
  EXPECT_NE(read->message.checksums(3), 0u) << "so the client does not take it for a hole";
}

}  // namespace
}  // namespace shoal

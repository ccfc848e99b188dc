// Large reads and writes that bypass the page cache: when they do, and that they give the same bytes.
#include "chunkserver/replica/direct_io.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "chunkserver/replica/layout.h"
#include "common/os/uncached.h"
#include "tests/support/temp_dir.h"
#include "tests/unit/chunkserver/cluster.h"

namespace shoal {
namespace {

using test::RandomBytes;

constexpr size_t kMiB = 1 << 20;

std::span<const uint8_t> BytesOf(std::string_view text) {
  return {reinterpret_cast<const uint8_t*>(text.data()), text.size()};
}

// A disk that needs `per_write_` for each write, by a clock that nothing else moves.
class DirectIoPaceTest : public testing::Test {
 protected:
  DirectIoPaceTest() {
    files_.before = [this](const std::string&, const std::string&) { now_ += per_write_; };
    file_ = std::move(*files_.Open("/r", Files::Mode::kCreate));
    direct_.Enable(bytes_, false);
  }
  // How many of them were direct.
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

TEST_F(DirectIoPaceTest, TimeWithManyRequestsUnderWayDoesNotCount) {
  int outer = 0;
  // Each write begins the next one, and the innermost finds the disk slow.
  files_.before = [&](const std::string&, const std::string&) {
    if (++outer < DirectIo::kDeep) WriteMiBs(1, {});
    else now_ += 2 * DirectIo::kSlack;
  };
  WriteMiBs(1, {});
  EXPECT_FALSE(direct_.paused());
  WriteMiBs(1, {});
  EXPECT_TRUE(direct_.paused()) << "this one was alone";
}

// Both ways by turns on one real file, with memory at any address.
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

// tmpfs refuses O_DIRECT before Linux 6.6, and takes it without effect since.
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
  // Pages that are not written out yet stay.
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

// What common/os/files.h promises, on the kernel's own file systems over a disk that forgets and fails.
#include "tests/fault/loop_disk.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <thread>

#include "common/os/files.h"
#include "common/os/system_calls.h"

namespace shoal {
namespace {

using test::LoopDisk;

struct Kind {
  const char* name;
  const char* type;
  const char* mkfs;
  const char* options = "defaults";
  int since = 0;  // Linux 6.N can mount it, also beside a copy
};

constexpr Kind kKinds[] = {
    {"Xfs", "xfs", "mkfs.xfs -q -K"},
    {"XfsWithLargeBlocks", "xfs", "mkfs.xfs -q -K -b size=64k", "defaults", 12},
    {"Btrfs", "btrfs", "mkfs.btrfs -q -K", "defaults", 7},
    {"Ext4", "ext4", "mkfs.ext4 -q -E nodiscard"},
    {"Ext4WithoutJournal", "ext4", "mkfs.ext4 -q -E nodiscard -O ^has_journal"},
    {"Ext4WithDataInTheJournal", "ext4", "mkfs.ext4 -q -E nodiscard", "data=journal"},
};

class LoopDiskTest : public testing::TestWithParam<Kind> {
 protected:
  void SetUp() override {
    if (std::string why = LoopDisk::Missing(GetParam().type); !why.empty()) GTEST_SKIP() << why;
    if (!IsLinuxAtLeast(6, GetParam().since)) GTEST_SKIP() << "this kernel is too old";
    disk_ = std::make_unique<LoopDisk>(GetParam().mkfs, GetParam().options);
  }
  std::string Path(int i) const { return disk_->path() + "/" + std::to_string(i); }
  std::unique_ptr<DiskFile> Write(const std::string& path, const std::string& content) {
    auto file = files_.Open(path, *files_.Exists(path) ? Files::Mode::kReadWrite : Files::Mode::kCreate);
    EXPECT_TRUE(file.has_value()) << ToString(file.error());
    Status written = (*file)->Write(0, {reinterpret_cast<const uint8_t*>(content.data()), content.size()});
    EXPECT_TRUE(written.has_value()) << ToString(written.error());
    return std::move(*file);
  }
  // As a chunkserver does it: file by file where syncfs is not known to be enough.
  Status SyncAll(DiskFile& any) {
    Status synced = any.SyncFileSystem();
    if (synced || !IsBtrfs()) return synced;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(disk_->path())) {
      TRY(entry.is_directory() ? files_.SyncDirectory(entry.path()) : Write(entry.path(), "")->SyncData());
    }
    return files_.SyncDirectory(disk_->path());
  }
  static bool IsBtrfs() { return GetParam().type == std::string("btrfs"); }

  Files& files_ = RealFiles();
  std::unique_ptr<LoopDisk> disk_;
};

TEST_P(LoopDiskTest, ASyncOfTheFileSystemSurvivesAPowerCut) {
  constexpr int kFiles = 80;
  const std::string old(8192, 'o'), now(8192, 'n');
  auto any = Write(disk_->path() + "/any", "");
  for (int i = 0; i < kFiles; ++i) Write(Path(i), old);
  ASSERT_TRUE(SyncAll(*any).has_value());
  for (int i = 0; i < kFiles; ++i) Write(Path(i), now);
  // Now the log is clean, but the disk has none of the overwritten blocks.
  ASSERT_TRUE(Write(disk_->path() + "/synced", "")->SyncData().has_value());
  ASSERT_TRUE(SyncAll(*any).has_value());
  const std::string left = disk_->AfterPowerCut();
  int lost = 0;
  for (int i = 0; i < kFiles; ++i) lost += ReadSmallFile(files_, left + "/" + std::to_string(i)).value_or("") != now;
  EXPECT_EQ(lost, 0) << "of " << kFiles;
}

TEST_P(LoopDiskTest, SoDoNewNames) {
  ASSERT_TRUE(files_.CreateDirectory(disk_->path() + "/d").has_value());
  auto any = Write(disk_->path() + "/any", "");
  for (int i = 0; i < 20; ++i) Write(disk_->path() + "/d/" + std::to_string(i), "new");
  ASSERT_TRUE(SyncAll(*any).has_value());
  const std::string left = disk_->AfterPowerCut();
  for (int i = 0; i < 20; ++i) EXPECT_EQ(ReadSmallFile(files_, left + "/d/" + std::to_string(i)).value_or(""), "new");
}

// As in a replica: first into holes, then over that, each time beside a page that goes through the cache.
TEST_P(LoopDiskTest, SoDoDirectWritesThatWereSynced) {
  const std::string page(4096, 'p');
  auto file = Write(Path(0), page);
  ASSERT_TRUE(file->Truncate(4 << 20).has_value());
  ASSERT_TRUE(SyncAll(*file).has_value());
  std::string expected = page + std::string((4 << 20) - page.size(), '\0');
  for (const auto& [offset, byte] : {std::pair(1 << 20, 'a'), std::pair(3 << 20, 'b'), std::pair(3 << 19, 'c')}) {
    const std::vector<uint8_t> bytes(1 << 20, byte);
    ASSERT_TRUE(file->WriteDirect(offset, std::array{std::span(bytes)}).has_value());
    ASSERT_TRUE(file->Write(0, std::vector<uint8_t>(page.size(), byte)).has_value());
    ASSERT_TRUE(file->SyncData().has_value());
    expected.replace(offset, 1 << 20, 1 << 20, byte).replace(0, page.size(), page.size(), byte);
  }
  EXPECT_TRUE(ReadSmallFile(files_, disk_->AfterPowerCut() + "/0", expected.size()) == expected);
}

// The block layer has a name of its own for each.
TEST_P(LoopDiskTest, WhatTheDiskSaysIsAnIoError) {
  for (int error : {EIO, ENODATA, ETIMEDOUT, ENOLINK, EREMOTEIO, EILSEQ}) {
    auto file = Write(Path(error), std::string(8192, 'a'));
    ASSERT_TRUE(file->SyncData().has_value());
    Write(Path(error), std::string(8192, 'b'));
    disk_->Fail("write", error);
    Status synced = file->SyncData();
    disk_->Fail("write", 0);
    ASSERT_FALSE(synced.has_value()) << strerror(error);
    EXPECT_EQ(synced.error().code, ErrorCode::kIo) << synced.error().message;
    if (GetParam().options == std::string("data=journal") || IsBtrfs()) break;  // it is read-only from then on
  }
}

// Where the first byte of a file is on its disk.
uint64_t PlaceOf(const std::string& path) {
  alignas(fiemap) char space[sizeof(fiemap) + sizeof(fiemap_extent)] = {};
  auto* map = reinterpret_cast<fiemap*>(space);
  map->fm_length = 4096;
  map->fm_flags = FIEMAP_FLAG_SYNC;
  map->fm_extent_count = 1;
  int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  EXPECT_EQ(ioctl(fd, FS_IOC_FIEMAP, map), 0) << strerror(errno);
  close(fd);
  return map->fm_extents[0].fe_physical;
}

TEST_P(LoopDiskTest, WhatTheDiskHasIsReadAlthoughMemoryHasSomethingElse) {
  const std::string path = disk_->path() + "/large";
  auto file = Write(path, std::string(4 << 20, 'a'));
  ASSERT_TRUE(SyncAll(*file).has_value());
  std::vector<uint8_t> bytes(8 << 20);
  ASSERT_TRUE(file->Read(0, bytes).has_value());
  auto image = files_.Open(disk_->image(), Files::Mode::kReadWrite);
  ASSERT_TRUE((*image)->Write(PlaceOf(path), std::vector<uint8_t>{'b'}).has_value());
  std::vector<uint8_t> piece(1 << 20);
  ASSERT_TRUE(file->Read(0, piece).has_value());
  EXPECT_EQ(piece[0], 'a') << "it is in memory";
  Result<size_t> read;
  ASSERT_TRUE(test::Eventually([&] {
    read = file->ReadDisk(0, piece);
    return read || read.error().code != ErrorCode::kOverloaded;
  })) << read.error().message;
  if (IsBtrfs()) {  // it has checksums of its own
    EXPECT_TRUE(!read && read.error().code == ErrorCode::kIo);
    return;
  }
  ASSERT_TRUE(read.has_value()) << read.error().message;
  EXPECT_EQ(*read, piece.size());
  EXPECT_EQ(piece[0], 'b');
  EXPECT_EQ(piece[1], 'a');
}

// As when the replicas of one pack are scrubbed together.
TEST_P(LoopDiskTest, ReadersOfTheDiskDoNotHinderEachOther) {
  std::vector<uint8_t> whole(1 << 20);
  auto file = Write(Path(0), std::string(whole.size(), 'a'));
  ASSERT_TRUE(SyncAll(*file).has_value());
  PlaceOf(Path(0));  // writes it back from the journal
  ASSERT_TRUE(test::Eventually([&] { return file->ReadDisk(0, whole).has_value(); }));
  // Only this one has no direct I/O, and its readers meet about once in a thousand reads.
  const uint64_t reads = std::string_view(GetParam().options) == "data=journal" ? 4000 : 200;
  auto read_pages = [&] {
    std::vector<uint8_t> page(4096);
    for (uint64_t i = 0; i < reads; ++i) {
      const Result<size_t> read = file->ReadDisk(i % 8 * page.size(), page);
      ASSERT_TRUE(read.has_value()) << read.error().message;
    }
  };
  const std::jthread first(read_pages), second(read_pages), third(read_pages);
}

INSTANTIATE_TEST_SUITE_P(All, LoopDiskTest, testing::ValuesIn(kKinds),
                         [](const auto& kind) { return std::string(kind.param.name); });

}  // namespace
}  // namespace shoal

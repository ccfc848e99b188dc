// Checks the guarantees of common/os/files.h on real kernel file systems, on a disk that loses power or returns errors.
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
  int since = 0;  // needs at least Linux 6.N, with this N, to mount the file system and a copy of it together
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
  // Syncs the whole disk as a chunkserver does: by syncfs, or file by file on btrfs, where syncfs is not known to be
  // enough.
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
  // Sync another file. That leaves the file system's journal clean, while the overwritten blocks are not on the disk
  // yet. The sync of the whole file system must store them nevertheless.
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

// Synced direct writes must survive a power cut. The test writes as a chunkserver does to a replica's file: first into
// holes, then over written data, each time along with one page that goes through the page cache.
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

// The kernel's block layer reports disk failures with several different errnos. SyncData must turn each into kIo.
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
    // After one error, these file systems are read-only.
    if (GetParam().options == std::string("data=journal") || IsBtrfs()) break;
  }
}

// Returns the offset on the disk of the file's first byte. Writes the file's dirty pages back first.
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
  if (IsBtrfs()) {  // btrfs notices the changed byte by its own checksums
    EXPECT_TRUE(!read && read.error().code == ErrorCode::kIo);
    return;
  }
  ASSERT_TRUE(read.has_value()) << read.error().message;
  EXPECT_EQ(*read, piece.size());
  EXPECT_EQ(piece[0], 'b');
  EXPECT_EQ(piece[1], 'a');
}

// Concurrent ReadDisk calls on one file must all succeed. They occur when a chunkserver scrubs several small replicas
// that are stored in one file (a pack).
TEST_P(LoopDiskTest, ReadersOfTheDiskDoNotHinderEachOther) {
  std::vector<uint8_t> whole(1 << 20);
  auto file = Write(Path(0), std::string(whole.size(), 'a'));
  ASSERT_TRUE(SyncAll(*file).has_value());
  PlaceOf(Path(0));  // with data=journal, this writes the file's data from the journal to its final place
  ASSERT_TRUE(test::Eventually([&] { return file->ReadDisk(0, whole).has_value(); }));
  // With data=journal, ext4 has no direct I/O, so readers can collide, but only about once in a thousand reads. So read
  // more often there.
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

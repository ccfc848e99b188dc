// Tests which steps, such as page invalidations, the mount runs around each kind of file change, depending on the
// file's state and the kernel version. fake_kernel_test.cc shows why the steps are needed.
#include "fuse/kernel/file_steps.h"

#include <gtest/gtest.h>

namespace shoal::fuse {
namespace {

using Kind = Change::Kind;
using enum Step;

constexpr KernelTraits kLinux5{.keeps_overwritten = true, .copy_keeps_size = true};
constexpr KernelTraits kLinux6{.keeps_overwritten = true}, kLinux7{};

Extent Pages(uint64_t first, uint64_t end) { return {first * PageSize(), end * PageSize()}; }

KernelFile Plain() {
  KernelFile file(InodeId(7));
  file.size = KernelFile::SizeBounds{};
  file.handles.all = 1;
  return file;
}

// Returns an open file whose pages 2 to 9 are in the kernel's cache, after `more` has adjusted its state.
KernelFile With(void (*more)(KernelFile&) = [](KernelFile&) {}) {
  KernelFile file = Plain();
  file.pages.used = true;
  file.FillsPages(Pages(2, 10));
  more(file);
  return file;
}

Change At(Kind kind, uint64_t page, bool extends = false) {
  return {.kind = kind, .offset = page * PageSize(), .length = 100, .extends = extends};
}

Change Succeeded(Change change, uint64_t further = 0) {
  change.outcome = {{change.offset + further, change.offset + further + change.length}, change.extends};
  return change;
}

TEST(FileSteps, FollowFromKindStateAndKernel) {
  const KernelFile cached = With();
  const KernelFile mapped = With([](KernelFile& file) { file.handles.read_write = 1; });
  const KernelFile zeroed = With([](KernelFile& file) { file.pages.may_be_zeroed = true; });
  const KernelFile lowered = With([](KernelFile& file) { file.size->lowered = true; });
  const KernelFile writing_back = With([](KernelFile& file) { file.in_flight.write_backs = {1}; });
  const KernelFile bypassed = With([](KernelFile& file) { file.in_flight.bypasses = {Pages(3, 4)}; });
  const KernelFile storing = With([](KernelFile& file) { file.in_flight.stores.emplace_back(); });
  const KernelFile sizing = With([](KernelFile& file) { file.in_flight.probing = true; });
  const KernelFile permitting = With([](KernelFile& file) { file.in_flight.permitting = 1; });
  const struct {
    const char* name;
    const KernelFile& file;
    Change change;
    KernelTraits kernel;
    Steps before, after;
  } rows[] = {
      {"cached write", mapped, At(Kind::kCached, 3), kLinux6, {}, {}},
      {"direct write, old kernel", cached, At(Kind::kDirect, 3), kLinux6, {}, {kDrop}},
      {"direct write, new kernel", cached, At(Kind::kDirect, 3), kLinux7, {}, {}},
      {"extension, new kernel", cached, At(Kind::kDirect, 9, true), kLinux7, {}, {kDrop}},
      {"mapped, old kernel", mapped, At(Kind::kDirect, 3), kLinux6, {kDrop}, {kDrop}},
      {"mapped, new kernel", mapped, At(Kind::kDirect, 3), kLinux7, {}, {kDrop}},
      {"before the pages", mapped, At(Kind::kDirect, 1), kLinux6, {}, {}},
      {"behind the pages", mapped, At(Kind::kDirect, 10, true), kLinux6, {}, {}},
      {"hole", cached, At(Kind::kZero, 3), kLinux6, {}, {}},
      {"mapped hole", mapped, At(Kind::kZero, 3), kLinux7, {}, {kDrop}},
      {"mapped copy", mapped, At(Kind::kCopy, 3), kLinux7, {}, {kDrop}},
      {"copy to the end, old kernel", cached, At(Kind::kCopy, 9, true), kLinux5, {}, {kDrop, kRaise}},
      {"copy to the end, new kernel", cached, At(Kind::kCopy, 9, true), kLinux6, {}, {}},
      {"copy into the middle", cached, At(Kind::kCopy, 3), kLinux5, {}, {}},
      {"mapped allocation", mapped, At(Kind::kAllocate, 3), kLinux6, {}, {}},
      {"write zeroes", zeroed, At(Kind::kCached, 12, true), kLinux7, {}, {kDropZeroed}},
      {"allocation zeroes", zeroed, At(Kind::kAllocate, 12, true), kLinux7, {}, {kDropZeroed}},
      {"copy zeroes nothing", zeroed, At(Kind::kCopy, 12, true), kLinux7, {}, {}},
      {"lowered, write", lowered, At(Kind::kCached, 3), kLinux7, {}, {kUndoZeroing}},
      {"lowered, copy", lowered, At(Kind::kCopy, 3), kLinux7, {}, {kUndoZeroing}},
      {"lowered, hole", lowered, At(Kind::kZero, 3), kLinux7, {}, {}},
      {"after a write-back", writing_back, At(Kind::kDirect, 3), kLinux7, {kAwaitWriteBacks}, {}},
      {"second write-back", writing_back, At(Kind::kWriteBack, 3), kLinux7, {kSpareBypasses}, {}},
      {"bypassed write-back", bypassed, At(Kind::kWriteBack, 3), kLinux7, {kSpareBypasses}, {}},
      {"truncation", storing, At(Kind::kTruncate, 0), kLinux7, {}, {kAwaitStores}},
      {"size probe, overwrite", sizing, At(Kind::kCached, 3), kLinux7, {kAwaitProbe}, {}},
      {"size probe, extension", sizing, At(Kind::kDirect, 12, true), kLinux7, {}, {}},
      {"mode probe, direct extension", permitting, At(Kind::kDirect, 12, true), kLinux7, {kAwaitProbe}, {}},
      {"mode probe, cached overwrite", permitting, At(Kind::kCached, 3), kLinux7, {}, {}},
      {"mode probe, cached extension", permitting, At(Kind::kCached, 12, true), kLinux7, {}, {}},
  };
  for (const auto& row : rows) {
    EXPECT_TRUE(Before(row.file, row.change, row.kernel) == row.before) << row.name;
    EXPECT_TRUE(After(row.file, Succeeded(row.change), row.kernel) == row.after) << row.name;
  }
}

TEST(FileSteps, AMisplacedAppendIsDroppedAndTheSizeRaised) {
  Change append = At(Kind::kCached, 3, true);
  append.append = true;
  EXPECT_TRUE(After(With(), Succeeded(append), kLinux7).empty());
  EXPECT_TRUE(After(With(), Succeeded(append, 50), kLinux7) == Steps({kDropMisplaced, kRaise}));
  append.kind = Kind::kDirect;
  EXPECT_TRUE(After(Plain(), Succeeded(append, 50), kLinux7) == Steps({kRaise}));
}

// Simulates `writes` direct writes to `page`, and returns how many of them had to wait for a page invalidation.
int CountDrops(KernelFile& file, int writes, uint64_t page, bool extends) {
  int drops = 0;
  for (int i = 0; i < writes; ++i) {
    const Change change = Succeeded(At(Kind::kDirect, page, extends));
    if (!After(file, change, kLinux6).Has(kDrop)) continue;
    ++drops;
    RecordDrop(file, RangeToDrop(file, change), file.pages.fills);
  }
  return drops;
}

TEST(FileSteps, OnlyTheFirstAppendWaitsForADrop) {
  KernelFile file = With();
  EXPECT_EQ(CountDrops(file, 100, 8, true), 1);
  EXPECT_EQ(file.pages.cached, Pages(2, 8));
}

TEST(FileSteps, ManyOverwritesDropAllPagesButOnlyOnce) {
  KernelFile file = With();
  EXPECT_EQ(CountDrops(file, 100, 5, false), 17);
  file.FillsPages(Pages(2, 10));
  EXPECT_EQ(CountDrops(file, 100, 5, false), 100) << "a reader keeps the pages around the write";
  EXPECT_EQ(file.pages.cached, Pages(2, 10));
}

TEST(FileSteps, APageThatIsFilledDuringADropStillCounts) {
  KernelFile file = With();
  const uint64_t fills = file.pages.fills;
  file.FillsPages(Pages(3, 4));
  RecordDrop(file, kAllPages, fills);
  EXPECT_TRUE(file.pages.cached.Overlaps(Pages(3, 4)));
}

}  // namespace
}  // namespace shoal::fuse

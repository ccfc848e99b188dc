// Pure functions that decide what the mount must do around a file change to keep the kernel's pages and size correct.
#pragma once

#include <array>
#include <cstdint>
#include <initializer_list>
#include <optional>

#include "fuse/kernel/kernel_file.h"
#include "fuse/kernel/kernel_traits.h"

namespace shoal::fuse {

// A request of the kernel that changes a file's bytes or size.
struct Change {
  enum class Kind {
    kCached,     // write(2) through the page cache
    kDirect,     // write(2) that bypasses the page cache
    kWriteBack,  // writeback of a mapping's dirty pages
    kAllocate,   // fallocate(2) that changes no bytes
    kZero,       // fallocate(2) that punches a hole or zeroes a range
    kCopy,       // the target of copy_file_range(2)
    kTruncate,   // truncation to the size `offset`
  };
  // The result of the change, once the engine (the client's core) has made it.
  struct Outcome {
    Extent extent;      // the byte range that was actually changed
    bool last = false;  // the range reaches the end of the file
  };

  // Returns whether an append landed at another offset than the kernel expects, because another mount has changed the
  // file's size.
  bool IsMisplaced() const { return append && outcome && outcome->extent.begin != offset; }
  Extent extent() const { return {offset, offset + length}; }

  Kind kind = Kind::kCached;
  uint64_t offset = 0, length = 0;  // the range in bytes, as in the kernel's request
  bool append = false;      // an append: the mount writes at the file's true end, which may differ from `offset`
  bool extends = false;     // the change appends, or ends beyond the file's true end
  bool keeps_size = false;  // FALLOC_FL_KEEP_SIZE
  uint32_t thread = 0;      // for a write, the id of the requesting thread; 0 if it is in another pid namespace
  std::optional<Outcome> outcome = {};  // none: the change is yet to be made, or has failed
};

enum class Step {
  // Wait until the kernel has accepted the size or mode that the mount is setting by looking the file up itself (a
  // "probe", see KernelSizes). Replying to a write meanwhile would make the kernel discard those attributes.
  kAwaitProbe,
  // Wait for pending FUSE_NOTIFY_STOREs, which would otherwise raise the kernel's file size again after a truncation.
  kAwaitStores,
  // A thread that got a reply with a smaller file size zeroes the cached page beyond that size when it next runs. Wait
  // until all such threads have run, then invalidate those pages.
  kUndoZeroing,
  // Invalidate the pages that the kernel may have zeroed beyond its outdated file size, and tell it the true size.
  kDropZeroed,
  // Invalidate the pages in which the kernel has cached an append at the wrong offset.
  kDropMisplaced,
  // Invalidate the cached pages of the changed range. The kernel writes the dirty ones back first.
  kDrop,
  // Wait until earlier writebacks of dirty pages have reached the engine (the client's core). If they came later, they
  // would overwrite this change with older bytes.
  kAwaitWriteBacks,
  // For a writeback of dirty pages: stay off the fast path, which could overtake earlier writebacks, and skip the
  // ranges in InFlight::bypasses. Those were changed without the page cache, as by a direct write, so the pages may
  // have older bytes there.
  kSpareBypasses,
  // Raise the file size cached in the kernel after an append landed beyond it, so that the kernel knows the offset of
  // the next append. Older kernels need the same after a copy_file_range.
  kRaise,
};
// The order in which steps run.
inline constexpr std::array kStepOrder = {Step::kAwaitProbe,      Step::kAwaitStores,   Step::kUndoZeroing,
                                          Step::kDropZeroed,      Step::kDropMisplaced, Step::kDrop,
                                          Step::kAwaitWriteBacks, Step::kSpareBypasses, Step::kRaise};

// A set of steps.
class Steps {
 public:
  Steps(std::initializer_list<Step> steps = {}) {
    for (const Step step : steps) AddIf(true, step);
  }
  void AddIf(bool needed, Step step) { bits_ |= needed ? BitOf(step) : 0; }
  bool Has(Step step) const { return (bits_ & BitOf(step)) != 0; }
  bool empty() const { return bits_ == 0; }
  bool operator==(const Steps&) const = default;

 private:
  static uint32_t BitOf(Step step) { return 1U << static_cast<uint32_t>(step); }

  uint32_t bits_ = 0;
};

// Before returns the steps, such as page invalidations, to run before the mount applies `change` to the file. After
// returns those to run between the change and the reply to the kernel. Other requests may modify `file` while a step
// waits, so the caller must call the function again before each step. An empty set allows the fast path.
Steps Before(const KernelFile& file, const Change& change, KernelTraits kernel);
Steps After(const KernelFile& file, const Change& change, KernelTraits kernel);

// Records in `file` the size and the written range that the kernel will learn from the reply to `change`. Call it once
// the change is made, and before calling After().
void RecordOutcome(KernelFile& file, const Change& change);
// Records in `file` that the kernel is about to learn the size `size`, which another mount or a direct write has set.
// Call it before raising SizeBounds::most.
void RecordSize(KernelFile& file, uint64_t size);
// Returns whether the mount must know each thread that reads across the end of the file, which has `size` bytes.
//
// A reader first takes the last page, which is padded with zeros, and then reads the file's size (filemap_read in
// Linux's mm/filemap.c). If it is preempted in between while the file grows, it takes the padding for data, and no
// invalidation can stop it. But such a read begins with a GETATTR unless the kernel has cached the attributes. So the
// mount lets the kernel cache none, and each invalidation of pages waits for the threads that have asked.
bool WatchesEnd(const KernelFile& file, uint64_t size);
// Returns the byte range of the cached pages that the kernel must invalidate for `change` (Step::kDrop).
Extent RangeToDrop(const KernelFile& file, const Change& change);
// Shrinks the range that `file` records as cached, after the pages in `dropped` were invalidated. Does nothing if the
// kernel has filled a page meanwhile; `fills_before` is the value of PageState::fills when the invalidation began.
void RecordDrop(KernelFile& file, Extent dropped, uint64_t fills_before);
// Returns the range that `change` modifies without going through the page cache, if there is one and it is known. The
// caller keeps it in InFlight::bypasses from Step::kAwaitWriteBacks until the reply, so that writebacks of older pages
// skip it.
std::optional<Extent> BypassOf(const Change& change);

}  // namespace shoal::fuse

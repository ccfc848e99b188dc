// What the mount must do around a change of a file, so that the kernel's pages and size stay right. Pure functions.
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
    kDirect,     // write(2) past the page cache
    kWriteBack,  // dirty pages of a mapping
    kAllocate,   // fallocate(2) that changes no bytes
    kZero,       // fallocate(2) that punches a hole or zeroes a range
    kCopy,       // the target of copy_file_range(2)
    kTruncate,   // to `offset`
  };
  // What the engine has done.
  struct Outcome {
    Extent extent;      // where the bytes are
    bool last = false;  // the file ends there
  };

  // The bytes are not where the kernel thinks, because another mount has changed the file's size.
  bool IsMisplaced() const { return append && outcome && outcome->extent.begin != offset; }
  Extent extent() const { return {offset, offset + length}; }

  Kind kind = Kind::kCached;
  uint64_t offset = 0, length = 0;      // as the kernel has them
  bool append = false;                  // the mount picks the offset
  bool extends = false;                 // a write that appends, or ends behind the file's true end
  bool keeps_size = false;              // FALLOC_FL_KEEP_SIZE
  uint32_t thread = 0;                  // that waits for the answer; 0: it can't be seen
  std::optional<Outcome> outcome = {};  // none: the change is yet to be made, or has failed
};

enum class Step {
  // Wait until the kernel has accepted a probe's attributes. The answer to a write would make it discard them.
  kAwaitProbe,
  // Wait for the stores, which would raise the size again after a truncation.
  kAwaitStores,
  // Wait for the threads that were given a smaller size, and drop the pages that they may have zeroed.
  kUndoZeroing,
  // Drop the pages that the kernel may have zeroed behind its old size, and give it the true size.
  kDropZeroed,
  // Drop the pages into which the kernel has put an append at the wrong offset.
  kDropMisplaced,
  // Drop the pages of the changed range. The kernel writes the dirty ones back first.
  kDrop,
  // Wait until the engine has the pages that were written back earlier, as they would undo the change.
  kAwaitWriteBacks,
  // Write only the parts of the pages that lie outside InFlight::bypasses, and after earlier write-backs.
  kSpareBypasses,
  // Tell the kernel the size after an append, so that it knows the offset of the next one.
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

// The steps before the engine gets the change, and those between its outcome and the answer to the kernel. A step may
// wait while other requests change the record, so the caller asks again before each one. No steps means the fast path.
Steps Before(const KernelFile& file, const Change& change, KernelTraits kernel);
Steps After(const KernelFile& file, const Change& change, KernelTraits kernel);

// Records what the kernel will learn from the answer. Comes between the outcome and After.
void RecordOutcome(KernelFile& file, const Change& change);
// The pages that Step::kDrop drops.
Extent RangeToDrop(const KernelFile& file, const Change& change);
// Records that such a drop has ended. `fills_before` is what PageState::fills was when it began.
void RecordDrop(KernelFile& file, Extent dropped, uint64_t fills_before);
// The range that belongs in InFlight::bypasses from kAwaitWriteBacks until the answer, if there is one.
std::optional<Extent> BypassOf(const Change& change);

}  // namespace shoal::fuse

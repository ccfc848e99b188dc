#include "fuse/kernel/file_steps.h"

namespace shoal::fuse {
namespace {

using Kind = Change::Kind;

// After this many direct writes in a row have waited for a page invalidation, invalidate all pages of the file, so that
// later writes need not wait.
constexpr uint32_t kDropsBeforeSweep = 16;

bool IsWrite(const Change& change) { return change.kind == Kind::kCached || change.kind == Kind::kDirect; }

bool IsFallocate(const Change& change) { return change.kind == Kind::kAllocate || change.kind == Kind::kZero; }

bool BypassesPages(const Change& change) {
  return change.kind == Kind::kDirect || change.kind == Kind::kZero || change.kind == Kind::kCopy;
}

Extent PlaceOf(const Change& change) { return change.outcome ? change.outcome->extent : change.extent(); }

bool MeetsPages(const KernelFile& file, const Change& change) { return file.pages.cached.Overlaps(PlaceOf(change)); }

// Returns whether `change` is a direct write that leaves stale pages in the kernel's cache. Linux 7.3 invalidates such
// pages by itself, but too late if the write extends the file: readers can first see zeros beyond the old end.
bool LeavesOldPages(const KernelFile& file, const Change& change, KernelTraits kernel) {
  return change.kind == Kind::kDirect && MeetsPages(file, change) && (kernel.keeps_overwritten || change.extends);
}

// Returns whether the write must wait for a "probe", a lookup by which the mount sets the file's attributes in the
// kernel. A concurrent write makes the kernel discard those attributes. Delaying a write that extends the file would
// not help: the kernel accepts no attributes until that write ends.
// While the mount is setting new permissions (`permitting`), all direct writes wait, even between probes. Cached writes
// don't wait that long, because they keep a page locked.
bool SpoilsProbe(const KernelFile& file, const Change& change) {
  if (change.kind == Kind::kDirect && file.in_flight.permitting > 0) return true;
  return IsWrite(change) && !change.extends && file.in_flight.probing;
}

// Returns whether the kernel has zeroed the cached page at the file's old end for this change. It does so before it
// sends a cached write, and after a fallocate without KEEP_SIZE has succeeded. It does not for copy_file_range.
bool ZeroesBehindOldSize(const Change& change) {
  return change.kind == Kind::kCached || (IsFallocate(change) && change.outcome && !change.keeps_size);
}

// Returns whether `change` is a copy that has reached the end of the file, and the kernel will keep the old size. A
// sendfile or another copy from this file would then stop early.
bool LeavesOldSize(const Change& change, KernelTraits kernel) {
  return kernel.copy_keeps_size && change.kind == Kind::kCopy && change.outcome && change.outcome->last &&
         change.outcome->extent.length() > 0;
}

}  // namespace

Steps Before(const KernelFile& file, const Change& change, KernelTraits kernel) {
  const KernelFile::InFlight& in_flight = file.in_flight;
  Steps steps;
  steps.AddIf(SpoilsProbe(file, change), Step::kAwaitProbe);
  steps.AddIf(LeavesOldPages(file, change, kernel) && file.MayBeMapped(), Step::kDrop);
  if (change.kind == Kind::kWriteBack)
    steps.AddIf(!in_flight.bypasses.empty() || !in_flight.write_backs.empty(), Step::kSpareBypasses);
  else steps.AddIf(change.kind != Kind::kTruncate && !in_flight.write_backs.empty(), Step::kAwaitWriteBacks);
  return steps;
}

Steps After(const KernelFile& file, const Change& change, KernelTraits kernel) {
  Steps steps;
  steps.AddIf(file.pages.may_be_zeroed && ZeroesBehindOldSize(change), Step::kDropZeroed);
  if (!change.outcome) return steps;
  const bool misplaced = change.IsMisplaced();
  steps.AddIf(change.kind == Kind::kTruncate && !file.in_flight.stores.empty(), Step::kAwaitStores);
  // A thread that got a reply with a smaller file size zeroes the cached page beyond that size when it next runs, which
  // could wipe out the bytes just written. So undo that, except after a fallocate, which adds only zeros.
  steps.AddIf((IsWrite(change) || change.kind == Kind::kCopy) && file.size && file.size->lowered, Step::kUndoZeroing);
  steps.AddIf(misplaced && change.kind == Kind::kCached, Step::kDropMisplaced);
  // If the file may be mapped, invalidate before replying. Otherwise the kernel would do it after the reply, and write
  // the old bytes of dirty pages back over the change.
  // Also invalidate before raising the size, which would expose the zeros in the old last page.
  const bool unraised = LeavesOldSize(change, kernel);
  const bool has_old_pages = misplaced || unraised || file.MayBeMapped() || LeavesOldPages(file, change, kernel);
  steps.AddIf(BypassesPages(change) && MeetsPages(file, change) && has_old_pages, Step::kDrop);
  steps.AddIf(unraised || (misplaced && change.outcome->extent.begin > change.offset), Step::kRaise);
  return steps;
}

void RecordOutcome(KernelFile& file, const Change& change) {
  if (!change.outcome || change.keeps_size || change.kind == Kind::kTruncate) return;
  const Extent written = change.outcome->extent;
  if (written.length() > 0 && change.kind == Kind::kDirect) RecordSize(file, written.end);
  if (written.length() > 0) file.Reaches(change.offset + written.length());
  if (change.kind != Kind::kDirect || !file.pages.used) return;
  std::optional<KernelFile::DirectWrite>& last = file.in_flight.last_direct;
  // The kernel splits a long write into several requests, so merge adjacent ranges from the same thread.
  const bool goes_on = last && change.thread != 0 && last->thread == change.thread && last->extent.end == written.begin;
  last = KernelFile::DirectWrite{change.thread, {goes_on ? last->extent.begin : written.begin, written.end}};
  // While a direct write extends the file, the kernel may take the file size from another reply instead. So record the
  // new size; the size cached in the kernel counts as unknown until the mount has raised it to this value.
  if (change.outcome->last && file.size) file.size->written = written.end;
}

void RecordSize(KernelFile& file, uint64_t size) { file.pages.grows |= file.size && size > file.size->most; }

bool WatchesEnd(const KernelFile& file, uint64_t size) {
  return file.pages.grows && file.pages.used && size % PageSize() != 0;
}

Extent RangeToDrop(const KernelFile& file, const Change& change) {
  const KernelFile::PageState& pages = file.pages;
  const Extent changed = WholePages(PlaceOf(change));
  const bool sweeps = change.kind == Kind::kDirect && !pages.swept && pages.drops_in_a_row >= kDropsBeforeSweep;
  if (sweeps) return pages.cached;
  const bool at_end = change.outcome && change.outcome->last;
  return {changed.begin, at_end ? std::max(changed.end, pages.cached.end) : changed.end};
}

void RecordDrop(KernelFile& file, Extent dropped, uint64_t fills_before) {
  KernelFile::PageState& pages = file.pages;
  if (pages.fills != fills_before) return;
  Extent& cached = pages.cached;
  const bool from_first = dropped.begin <= cached.begin, to_last = dropped.end >= cached.end;
  pages.swept |= from_first && to_last && pages.drops_in_a_row >= kDropsBeforeSweep;
  ++pages.drops_in_a_row;
  if (from_first && to_last) cached = {};
  else if (from_first) cached.begin = std::max(cached.begin, dropped.end);
  else if (to_last) cached.end = std::min(cached.end, dropped.begin);
}

std::optional<Extent> BypassOf(const Change& change) {
  if (!BypassesPages(change)) return std::nullopt;
  if (change.outcome) return change.outcome->extent;
  return change.append ? std::nullopt : std::optional(change.extent());
}

}  // namespace shoal::fuse

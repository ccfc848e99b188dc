#include "fuse/kernel/file_steps.h"

namespace shoal::fuse {
namespace {

using Kind = Change::Kind;

// After so many direct writes have waited for a drop, it pays to drop all pages, so that later ones need not.
constexpr uint32_t kDropsBeforeSweep = 16;

bool IsWrite(const Change& change) { return change.kind == Kind::kCached || change.kind == Kind::kDirect; }

bool IsFallocate(const Change& change) { return change.kind == Kind::kAllocate || change.kind == Kind::kZero; }

bool BypassesPages(const Change& change) {
  return change.kind == Kind::kDirect || change.kind == Kind::kZero || change.kind == Kind::kCopy;
}

Extent PlaceOf(const Change& change) { return change.outcome ? change.outcome->extent : change.extent(); }

bool MeetsPages(const KernelFile& file, const Change& change) { return file.pages.cached.Overlaps(PlaceOf(change)); }

// Whether the kernel keeps pages that a direct write makes old. Linux 7.3 drops them by itself, but lets readers see
// the zeros behind the old end of the file before that.
bool LeavesOldPages(const KernelFile& file, const Change& change, KernelTraits kernel) {
  return change.kind == Kind::kDirect && MeetsPages(file, change) && (kernel.keeps_overwritten || change.extends);
}

// While a write through the page cache makes the file longer, the kernel accepts no attributes at all, so holding that
// write back would not help. Between two probes, only direct writes may wait: the others keep a page locked.
bool SpoilsProbe(const KernelFile& file, const Change& change) {
  if (change.kind == Kind::kDirect && file.in_flight.permitting > 0) return true;
  return IsWrite(change) && !change.extends && file.in_flight.probing;
}

// A write through the page cache, and a fallocate that may make the file longer, zero the old last page in place.
// The kernel does that before it sends a write, but only after a fallocate has succeeded. A copy zeroes nothing.
bool ZeroesBehindOldSize(const Change& change) {
  return change.kind == Kind::kCached || (IsFallocate(change) && change.outcome && !change.keeps_size);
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
  // A fallocate brings only zeros, so a thread that zeroes its range later does no harm.
  steps.AddIf((IsWrite(change) || change.kind == Kind::kCopy) && file.size && file.size->lowered, Step::kUndoZeroing);
  steps.AddIf(misplaced && change.kind == Kind::kCached, Step::kDropMisplaced);
  // The kernel would drop a mapping's dirty pages after the answer, and write their old bytes back.
  const bool has_old_pages = misplaced || file.MayBeMapped() || LeavesOldPages(file, change, kernel);
  steps.AddIf(BypassesPages(change) && MeetsPages(file, change) && has_old_pages, Step::kDrop);
  steps.AddIf(misplaced && change.outcome->extent.begin > change.offset, Step::kRaise);
  return steps;
}

void RecordOutcome(KernelFile& file, const Change& change) {
  if (!change.outcome || change.keeps_size || change.kind == Kind::kTruncate) return;
  const Extent written = change.outcome->extent;
  if (written.length() > 0) file.Reaches(change.offset + written.length());
  if (change.kind != Kind::kDirect || !file.pages.used) return;
  std::optional<KernelFile::DirectWrite>& last = file.in_flight.last_direct;
  // A long write comes in pieces.
  const bool goes_on = last && change.thread != 0 && last->thread == change.thread && last->extent.end == written.begin;
  last = KernelFile::DirectWrite{change.thread, {goes_on ? last->extent.begin : written.begin, written.end}};
  // During direct I/O, the kernel accepts other answers that have the new size.
  if (change.outcome->last && file.size) file.size->written = written.end;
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

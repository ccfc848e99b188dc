#include "fuse/fs/kernel_pages.h"

#include <algorithm>

#include "client/cache/pending_invalidations.h"
#include "common/base/log.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {

// If invalidating a page takes longer than this, assume that a blocked write(2) has the page locked.
constexpr Duration kPageLocked = 5ms;
// Invalidating pages that are unlocked, or only briefly locked, is assumed to take no longer than this.
constexpr Duration kPageUnlocked = 1s;
constexpr Duration kLookAtDrops = 1ms;
constexpr Duration kQueueDrains = 10s;
const int64_t kPage = static_cast<int64_t>(PageSize());

bool HasEndedOrSleeps(const NotificationPtr& drop) { return drop->done || Notifier::Sleeps(drop); }

// Returns an earlier invalidation of `page` (or of the whole file, if no page is given) that is blocked on a lock.
// Returns null if there is none.
NotificationPtr FindBlocked(KernelFile& file, std::optional<int64_t> page) {
  std::vector<KernelFile::Drop>& drops = file.in_flight.drops;
  std::erase_if(drops, [](const KernelFile::Drop& one) { return one.sent->done; });
  const auto found = std::ranges::find_if(
      drops, [page](const KernelFile::Drop& one) { return one.page == page && Notifier::Sleeps(one.sent); });
  return found == drops.end() ? nullptr : found->sent;
}

std::vector<Extent> RangesOfWaitingReads(const KernelFile& file) {
  std::vector<Extent> ranges;
  for (const KernelFile::PageRead& read : file.in_flight.reads) {
    if (read.unanswered()) ranges.push_back(WholePages(read.extent));
  }
  return ranges;
}

}  // namespace

KernelPages::KernelPages(MountFs& fs) : fs_(fs), written_back_(fs.loop()) {}

// A write(2) that fills only part of its last page keeps that page locked until it is answered. The write may be
// waiting for a lease that another mount holds, so waiting for the page could deadlock. Such a page has no readable
// data, so it is enough to drop all other pages. (If the page had been read before, it is not locked, and is dropped at
// once.)
//
// The pages of a read that waits in the engine are locked and empty too, and a recall may hold that read back until the
// drop has ended. If the engine answers it after all, the recall repeats the drop. Nothing repeats the drop of an
// outdated file, so that one waits for all reads.
//
// A blocked invalidation of one page or of the whole file is not sent again, except during a truncation. Each occupies
// a thread of the Notifier, so a busy writer would otherwise tie up all of them.
Task<bool> KernelPages::DropAll(KernelFile& file, uint64_t from) {
  const int64_t first = static_cast<int64_t>(from) / kPage;
  const InodeId inode = file.inode;
  Notifier& notifier = fs_.caches().notifier();
  const bool was_given = fs_.caches().HasGivenEnd(inode);
  Notifications calls, locked;
  std::vector<int64_t> spared;
  std::vector<Extent> spared_reads;
  for (bool is_slow = false;; is_slow = true) {
    std::vector<int64_t> pages = PagesOfWaitingWrites(inode);
    std::vector<Extent> reads;
    if (is_slow && !fs_.caches().IsOutdated(inode)) reads = RangesOfWaitingReads(file);
    if ((!pages.empty() && pages != spared) || (!reads.empty() && reads != spared_reads))
      BeginAround(file, spared = std::move(pages), &calls, &locked, first, spared_reads = std::move(reads));
    if (calls.empty() && !FindBlocked(file, std::nullopt)) calls = {BeginDrop(file, std::nullopt, first)};
    if (calls.empty()) co_await fs_.loop().Sleep(kLookAtDrops);
    else co_await notifier.Await(calls, kPageLocked);
    if (!calls.empty() && AreDone(calls)) break;
    // No pages are written back during a truncation, which may be waiting for the client that caused this recall. So
    // wait for blocked invalidations only if there may be dirty pages, and not for ever.
    if (!fs_.engine().Truncates(inode) || !std::ranges::all_of(calls, HasEndedOrSleeps)) continue;
    if (file.MayBeMapped()) {
      const bool moved_on = co_await AwaitTruncation(file, calls);
      if (moved_on) continue;
    }
    if (calls.empty()) BeginDrop(file, std::nullopt, first);
    co_return true;
  }
  // On a busy machine, an invalidation may be slow only because its thread gets no CPU. So wait until each one has
  // ended or sleeps in the kernel, for kPageUnlocked at most.
  const SteadyTime until = std::chrono::steady_clock::now() + kPageUnlocked;
  co_await notifier.Await(locked, kPageLocked);
  while (!std::ranges::all_of(locked, HasEndedOrSleeps) && std::chrono::steady_clock::now() < until)
    co_await notifier.Await(locked, kLookAtDrops);
  co_await AwaitDirtyPages(file);
  co_await fs_.sizes().AwaitZeroing(file);
  co_await fs_.caches().AwaitEndsGiven(inode);
  // A thread that got the file's attributes before the invalidation may have stored them in the kernel only after it,
  // so invalidate them once more.
  if (was_given) fs_.caches().DropAttributes(inode);
  co_return std::ranges::all_of(calls, &Notification::known) || !fs_.nodes().IsTold(fs_.NodeOf(inode));
}

// Waits until the file's running truncation has ended, or the `blocked` invalidations have, if any are given. Returns
// false if a recall can't wait that long; the file's dirty pages then count as lost.
Task<bool> KernelPages::AwaitTruncation(const KernelFile& file, Notifications blocked) {
  return fs_.caches().invalidations().AwaitTruncation(
      file.inode, [blocked = std::move(blocked)] { return !blocked.empty() && AreDone(blocked); });
}

// Waits until the engine has the dirty pages that an invalidation has taken out of the kernel's cache.
Task<void> KernelPages::AwaitDirtyPages(const KernelFile& file) {
  co_await AwaitQueued(file);
  if (fs_.engine().Truncates(file.inode)) {
    const bool seen = !file.in_flight.write_backs.empty();
    const bool hidden = fs_.kernel().queues_copies && file.MayBeMapped() && file.pages.cached.length() > 0;
    if (!seen && !hidden) co_return;
    const bool ended = co_await AwaitTruncation(file, Notifications());
    if (!ended) co_return;
    co_await fs_.caches().AwaitEndsGiven(file.inode);  // the truncating thread sends the queued pages when it runs
    co_await AwaitQueued(file);
  }
  co_await AwaitWriteBacks(file);
}

// Waits for the invalidation without a timeout. That is safe even if a direct write(2) is waiting for this call: it has
// no pages locked, and then no other write(2) has any, because the kernel serializes writes to a file. Reads and
// write-backs may lock pages, but the event loop answers those meanwhile.
Task<void> KernelPages::DropRange(KernelFile& file, Extent range) {
  if (range.length() == 0) co_return;  // to the kernel, length 0 would mean "to the end of the file"
  Notifier& notifier = fs_.caches().notifier();
  const NotificationPtr call = notifier.DropPages(fs_.NodeOf(file.inode), static_cast<int64_t>(range.begin),
                                                  static_cast<int64_t>(range.length()));
  co_await notifier.Await(call);
  co_await AwaitQueued(file);
  co_await fs_.caches().AwaitEndsGiven(file.inode, AnsweredThreads::Blocked::kAwaited);
}

// The unanswered write(2) to `range` may keep its last page locked, so wait only briefly for that page's invalidation.
// That is safe: a page locked this way was never filled, so the kernel will fetch it before anyone reads it.
Task<void> KernelPages::DropAround(KernelFile& file, Extent range) {
  if (range.length() == 0) co_return;
  Notifications calls, locked;
  BeginAround(file, {static_cast<int64_t>(range.end - 1) / kPage}, &calls, &locked);
  co_await fs_.caches().notifier().Await(calls, kPageUnlocked);
  co_await fs_.caches().notifier().Await(locked, kPageLocked);
}

// Waits until the mount has read the file's queued write-backs from /dev/fuse. Gives up with a warning after
// kQueueDrains: the kernel's queue is served in order, so by then it most likely holds only later requests.
Task<void> KernelPages::AwaitQueued(const KernelFile& file) {
  if (!file.pages.used || !file.MayBeMapped()) co_return;
  const bool drained = co_await fs_.queue().Drain(fs_.NodeOf(file.inode), fs_.device(), kQueueDrains);
  if (!drained)
    LogWarning("inode {}: the kernel's queue stays full, so pages of mappings may come late", file.inode.value);
}

uint64_t KernelPages::BeginWriteBack(KernelFile& file) {
  return file.in_flight.write_backs.emplace_back(file.in_flight.next_write_back++);
}

void KernelPages::EndWriteBack(KernelFile& file, uint64_t number) {
  file.in_flight.write_backs.erase(std::ranges::lower_bound(file.in_flight.write_backs, number));
  written_back_.WakeAll();
}

Task<void> KernelPages::AwaitWriteBacks(const KernelFile& file) {
  const std::vector<uint64_t>& waiting = file.in_flight.write_backs;
  const uint64_t later = file.in_flight.next_write_back;
  while (!waiting.empty() && waiting.front() < later) co_await written_back_.Wait();
}

NotificationPtr KernelPages::BeginDrop(KernelFile& file, std::optional<int64_t> page, int64_t first) {
  NotificationPtr sent =
      fs_.caches().notifier().DropPages(fs_.NodeOf(file.inode), page.value_or(first) * kPage, page ? kPage : 0);
  if (file.handles.all > 0) file.in_flight.drops.push_back({page, sent});
  return sent;
}

std::vector<int64_t> KernelPages::PagesOfWaitingWrites(InodeId file) const {
  std::vector<int64_t> pages;
  for (auto [offset, length] : fs_.engine().WaitingWrites(file)) {
    if (length == 0) continue;
    const auto begin = static_cast<int64_t>(offset), end = static_cast<int64_t>(offset + length),
               last = (end - 1) / kPage;
    if (end % kPage != 0 || begin > last * kPage) pages.push_back(last);
  }
  std::ranges::sort(pages);
  pages.erase(std::ranges::unique(pages).begin(), pages.end());
  return pages;
}

void KernelPages::BeginAround(KernelFile& file, const std::vector<int64_t>& pages, Notifications* calls,
                              Notifications* locked, int64_t first, std::vector<Extent> reads) {
  Notifier& notifier = fs_.caches().notifier();
  const uint64_t node = fs_.NodeOf(file.inode);
  calls->clear();
  std::vector<Extent> gaps = std::move(reads);
  for (const int64_t page : pages) {
    const NotificationPtr blocked = FindBlocked(file, page);
    locked->push_back(blocked ? blocked : BeginDrop(file, page));
    gaps.push_back({static_cast<uint64_t>(page * kPage), static_cast<uint64_t>((page + 1) * kPage)});
  }
  std::ranges::sort(gaps, {}, &Extent::begin);
  int64_t next = first * kPage;
  for (const Extent gap : gaps) {
    const auto begin = static_cast<int64_t>(gap.begin);
    if (begin > next) calls->push_back(notifier.DropPages(node, next, begin - next));
    next = std::max(next, static_cast<int64_t>(gap.end));
  }
  calls->push_back(notifier.DropPages(node, next, 0));
}

}  // namespace shoal::fuse

#include "fuse/fs/kernel_caches.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>

#include "client/cache/outdated.h"
#include "common/base/fault_point.h"
#include "common/base/log.h"
#include "fuse/fs/convert.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {

constexpr Duration kLocked = 5ms;   // pages that are not dropped by then are locked by a write that waits itself
constexpr Duration kUnlocked = 1s;  // pages that nothing has locked for long are dropped by then
constexpr Duration kAskAgain = 1ms;
constexpr Duration kCopiesOn = 1s;            // so long after a copy, a thread is taken to open files for more copies
constexpr Duration kGivenUp = 10s;            // so long nobody waits for a processor
const int64_t kPage = sysconf(_SC_PAGESIZE);  // up to 64 KiB on arm64

constexpr Duration kGivenUpInexact = 200ms;  // the same where it is likelier that a crash has spoilt the count

// How long a notification may take before its lock counts as held. Only the longer wait leads to a new number.
constexpr Duration kShortWait = 5ms, kLongWait = 250ms;
constexpr Duration kForgetComes = 5ms;  // the kernel sends it at once

}  // namespace

KernelCaches::KernelCaches(MountFs& fs)
    : fs_(fs),
      paged_(fs.ledger(), RecordKind::kPaged),
      cached_(fs.ledger()),
      answered_(fs.loop(), cached_),
      moves_(fs.ledger(), kernel_),
      notifier_(fs.loop()) {}

void KernelCaches::Start(int fd, KernelTraits kernel) {
  notifier_.Start(fd);
  kernel_ = kernel;
  const MountOptions& options = fs_.options();
  const double seconds = CacheSeconds(std::max(options.entry_timeout_seconds, options.negative_timeout_seconds));
  longest_name_ = std::chrono::ceil<Duration>(std::chrono::duration<double>(seconds));
  names_ = seconds > 0;
}

void KernelCaches::Inherit() {
  InheritNames();
  moves_.Inherit();
}

bool KernelCaches::WaitsForKernel() const { return notifier_.busy() || fs_.queue().IsDraining(); }

void KernelCaches::DoubtName(uint64_t directory, const std::string& name) {
  DropAttributes(fs_.InodeOf(directory));
  if (!std::exchange(doubted_links_, true)) {  // nobody knows any more which inode had the name
    doubts_.push_back(notifier_.Run([this, nodes = fs_.nodes().AllTold()] {
      for (uint64_t node : nodes) notifier_.DropAttributes(node);
    }));
  }
  if (!names_) return;
  cached_.Insert(fs_.InodeOf(directory), name);
  doubts_.push_back(notifier_.ExpireNames({directory}, {name}));
}

void KernelCaches::DoubtContent(uint64_t node) {
  DropAttributes(fs_.InodeOf(node));
  doubts_.push_back(notifier_.DropPages(node, 0, 0));
}

Task<void> KernelCaches::SettleDoubts() {
  const Notifications calls = doubts_;
  co_await notifier_.Await(calls, kNamesLocked);  // who asks may hold the directory's lock
  std::erase_if(doubts_, [](const NotificationPtr& call) { return call->done; });
}

Task<void> KernelCaches::Drop(InodeId inode, bool directory) {
  if (!notifier_.started() || MUTATED("mount:drop")) co_return;
  if (directory) co_await ExpireNames(inode);
  else fs_.ends().Dropped(inode);
  co_await DropInode(inode, !directory);
  if (directory && (inode == fs_.root() || fs_.nodes().Knows(inode))) fs_.working_dirs().Recalled();
}

Task<void> KernelCaches::DropPart(InodeId inode, const std::string& name) {
  if (!notifier_.started()) co_return;
  if (name.empty()) co_await AwaitEndsGiven(inode);
  else co_await ExpireName(inode, name);
  co_await DropInode(inode, false);
}

// Who has asked for an inode that was new to the kernel may not have run since the answer: he would cache now what is
// dropped here.
Task<void> KernelCaches::DropInode(InodeId inode, bool pages) {
  const Duration patience = fs_.nodes().IsExact(fs_.NodeOf(inode)) ? kGivenUp : kGivenUpInexact;
  const SteadyTime end = std::chrono::steady_clock::now() + patience;
  for (;;) {
    bool dropped = false;
    if (pages) dropped = co_await DropPages(inode);
    else dropped = DropAttributes(inode);
    if (dropped || std::chrono::steady_clock::now() > end) break;
    co_await fs_.loop().Sleep(kAskAgain);
  }
}

bool KernelCaches::DropAttributes(InodeId inode) {
  bool dropped = true;
  for (uint64_t node : fs_.NodesOf(inode)) {
    dropped &= notifier_.DropAttributes(node) || !fs_.nodes().IsTold(node);
  }
  return dropped;
}

void KernelCaches::Exposed(const client::Attr& last) {
  if (S_ISREG(last.mode)) fs_.ends().Exposed(last.inode);
  if (fs_.nodes().Knows(last.inode)) fs_.removed().MayBeLost(last, WallNanoseconds());
}

bool KernelCaches::IsOutdated(InodeId file) const { return outdated_->Find(file) != nullptr; }

Task<void> KernelCaches::DropOutdated(InodeId file) { return outdated_->Drop(file); }

Task<void> KernelCaches::DropAllOutdated(InodeId file) {
  if (outdated_->empty()) co_return;
  co_await outdated_->AwaitAll();
  co_await outdated_->Drop(file);
}

bool KernelCaches::HasPages(InodeId file) const {
  if (!IsPaged(file) || copies_.contains(file.value)) return false;
  return asker_ != copier_ || std::chrono::steady_clock::now() >= copied_at_ + kCopiesOn;
}

void KernelCaches::Copied(InodeId file, uint32_t thread) {
  if (IsPaged(file)) copies_.insert(file.value);
  if (thread == 0) return;  // it is in another pid namespace, and stands for all threads there
  copier_ = thread;
  copied_at_ = std::chrono::steady_clock::now();
}

// The write that waits for this has no pages locked, and no other write(2) to the file can have: they take turns. What
// else has some locked (reading, writing out) is answered by the loop meanwhile.
Task<void> KernelCaches::DropOverwritten(InodeId file, uint64_t offset, uint64_t length) {
  if (length == 0) co_return;  // would mean: to the end
  const NotificationPtr call =
      notifier_.DropPages(fs_.NodeOf(file), static_cast<int64_t>(offset), static_cast<int64_t>(length));
  co_await notifier_.Await(call);
  co_await AwaitQueuedPages(file);
  co_await AwaitEndsGiven(file);
}

// The queue is served in order, so after a long wait other requests have most likely taken the place of the pages.
Task<void> KernelCaches::AwaitQueuedPages(InodeId file) {
  if (!IsPaged(file) || !fs_.MayBeMapped(file)) co_return;
  const bool drained = co_await fs_.queue().Drain(fs_.NodeOf(file), fs_.device(), kGivenUp);
  if (!drained) LogWarning("inode {}: the kernel's queue stays full, so pages of mappings may come late", file.value);
}

// The last of the pages may be locked until the write is answered. Then it was not read before, and will be.
Task<void> KernelCaches::DropMisplaced(InodeId file, uint64_t offset, uint64_t length) {
  if (length == 0) co_return;
  Notifications calls, locked;
  BeginAround(file, {static_cast<int64_t>(offset + length - 1) / kPage}, &calls, &locked);
  co_await notifier_.Await(calls, kUnlocked);
  co_await notifier_.Await(locked, kLocked);
}

// A write(2) that fills only part of its last page keeps that locked until it is answered, and may be waiting for the
// very lease that another mount holds: then both would wait for ever. Such a page has nothing in it that can be read,
// so it is enough when all others are dropped. (One that had been read before is not locked, and dropped at once.)
//
// No drop is sent to wait behind another, or a busy writer would collect all threads of the Notifier.
Task<bool> KernelCaches::DropPages(InodeId inode) {
  const bool was_given = answered_.AnyIn(inode);
  Notifications calls, locked;
  std::vector<int64_t> spared;
  const auto is_past = [](const NotificationPtr& one) { return one->done || Notifier::Sleeps(one); };
  for (;;) {
    std::vector<int64_t> pages = PagesOfWaitingWrites(inode);
    if (!pages.empty() && pages != spared) BeginAround(inode, spared = std::move(pages), &calls, &locked);
    if (calls.empty() && !FindBlocked(inode, std::nullopt)) calls = {BeginDrop(inode, std::nullopt)};
    if (calls.empty()) co_await fs_.loop().Sleep(kAskAgain);
    else co_await notifier_.Await(calls, kLocked);
    if (!calls.empty() && AreDone(calls)) break;
    // While the kernel waits for the answer to a truncation it writes no pages out; and that may wait for the one who
    // wants this.
    if (!fs_.engine().Truncates(inode) || !std::ranges::all_of(calls, is_past)) continue;
    if (calls.empty()) BeginDrop(inode, std::nullopt);
    co_return true;
  }
  // On a busy machine, a thread may be late without being blocked.
  const SteadyTime until = std::chrono::steady_clock::now() + kUnlocked;
  co_await notifier_.Await(locked, kLocked);
  while (!std::ranges::all_of(locked, is_past) && std::chrono::steady_clock::now() < until)
    co_await notifier_.Await(locked, kAskAgain);
  co_await AwaitQueuedPages(inode);
  if (!fs_.engine().Truncates(inode)) co_await fs_.mapped().AwaitEarlier(inode);
  co_await fs_.sizes().AwaitZeroing(inode);
  co_await AwaitEndsGiven(inode);
  if (was_given) DropAttributes(inode);  // their thread may have set them after the drop
  co_return std::ranges::all_of(calls, &Notification::known) || !fs_.nodes().IsTold(fs_.NodeOf(inode));
}

Task<void> KernelCaches::WaitFor(Duration limit) {
  const auto timer = fs_.loop().RunAfter(limit, [this] { notifier_.changed().WakeAll(); });
  co_await notifier_.changed().Wait();
}

NotificationPtr KernelCaches::FindBlocked(InodeId inode, std::optional<int64_t> page) {
  std::erase_if(page_drops_, [](const PageDrop& one) { return one.sent->done; });
  const auto found = std::ranges::find_if(page_drops_, [&](const PageDrop& one) {
    return one.inode == inode && one.page == page && Notifier::Sleeps(one.sent);
  });
  return found == page_drops_.end() ? nullptr : found->sent;
}

NotificationPtr KernelCaches::BeginDrop(InodeId inode, std::optional<int64_t> page) {
  NotificationPtr sent = notifier_.DropPages(fs_.NodeOf(inode), page.value_or(0) * kPage, page ? kPage : 0);
  if (fs_.IsOpen(inode)) page_drops_.push_back({inode, page, sent});
  return sent;
}

std::vector<int64_t> KernelCaches::PagesOfWaitingWrites(InodeId inode) const {
  std::vector<int64_t> pages;
  for (auto [offset, length] : fs_.engine().WaitingWrites(inode)) {
    if (length == 0) continue;
    const auto begin = static_cast<int64_t>(offset), end = static_cast<int64_t>(offset + length),
               last = (end - 1) / kPage;
    if (end % kPage != 0 || begin > last * kPage) pages.push_back(last);
  }
  std::ranges::sort(pages);
  pages.erase(std::ranges::unique(pages).begin(), pages.end());
  return pages;
}

void KernelCaches::BeginAround(InodeId inode, const std::vector<int64_t>& pages, Notifications* calls,
                               Notifications* locked) {
  calls->clear();
  int64_t next = 0;
  for (int64_t page : pages) {
    const NotificationPtr blocked = FindBlocked(inode, page);
    locked->push_back(blocked ? blocked : BeginDrop(inode, page));
    if (page > next) calls->push_back(notifier_.DropPages(fs_.NodeOf(inode), next * kPage, (page - next) * kPage));
    next = page + 1;
  }
  calls->push_back(notifier_.DropPages(fs_.NodeOf(inode), next * kPage, 0));
}

NotificationPtr KernelCaches::BeginProbe(uint64_t directory) {
  return notifier_.ExpireNames({moves_.Find(directory)->parent}, {moves_.ProbeName(directory)});
}

Task<DirectoryMoves::Step> KernelCaches::PlanMove(uint64_t directory, uint64_t parent, std::string name,
                                                  uint32_t thread) {
  using Step = DirectoryMoves::Step;
  const Step step = notifier_.started() ? moves_.Plan(directory, parent, name) : Step::kNone;
  if (step == Step::kProbe) {
    const bool repeated = moves_.IsRepeated(thread);
    const Notifications probes = {BeginProbe(directory)};
    const Duration limit = repeated && moves_.Find(directory)->probe ? kLongWait : kShortWait;
    co_await notifier_.Await(probes, limit);
    co_return moves_.AfterProbe(directory, thread, repeated, *probes.front());
  }
  if (step != Step::kDropOldName) co_return step;
  const Notifications drops = {notifier_.DropName(moves_.Find(directory)->parent, moves_.NameOf(directory))};
  if (moves_.MayGetLocks(thread)) {
    co_await notifier_.Await(drops, kLongWait);
    if (moves_.AfterDrop(thread, *drops.front()) == Step::kTry) co_return Step::kTry;
  }
  bool late = false;
  const auto timer = WakeAfter(fs_.loop(), kForgetComes, notifier_.changed(), &late);
  while (moves_.Find(directory) && !late) co_await notifier_.changed().Wait();
  co_return moves_.AfterForget(directory);
}

Task<void> KernelCaches::Place(InodeId directory, uint64_t parent, std::string name, uint32_t thread) {
  using Step = DirectoryMoves::Step;
  while (directory != fs_.root()) {
    if (moves_.IsDead(fs_.NodeOf(directory))) fs_.nodes().Renumber(directory);
    const uint64_t node = fs_.NodeOf(directory);
    const Step planned = co_await PlanMove(node, parent, name, thread);
    if (fs_.NodeOf(directory) != node) continue;  // the number that counts now has a place of its own
    const Step step = moves_.Conclude(planned, node, parent, name, thread);
    if (step == Step::kTry) moves_.Follow(node, BeginProbe(node));
    if (step != Step::kRefused) co_return;
    fs_.nodes().Renumber(directory);  // it has two places in the kernel until nothing is in use at the old one
    if (!DropNames()) co_await ExpireNames(directory);
    DropAttributes(directory);
  }
}

}  // namespace shoal::fuse

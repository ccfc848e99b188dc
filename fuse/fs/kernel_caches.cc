#include "fuse/fs/kernel_caches.h"

#include <sys/stat.h>

#include <algorithm>

#include "client/cache/pending_invalidations.h"
#include "common/base/fault_point.h"
#include "fuse/fs/convert.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {

constexpr Duration kAskAgain = 1ms;
// For this long after a copy_file_range, assume that the same thread opens further files only to copy them.
constexpr Duration kCopiesOn = 1s;
// How long DropInode keeps retrying an invalidation while the thread that looked the inode up has not yet run to create
// it in the kernel. A runnable thread is assumed to get a CPU within this time.
constexpr Duration kGivenUp = 10s;

// A shorter limit on retrying an invalidation, for an inode whose lookup count may be too high after a crash of the
// mount's process. The kernel may have forgotten such an inode, and then no retry succeeds.
constexpr Duration kGivenUpInexact = 200ms;

// How long to wait for a notification to the kernel about a moved directory, before assuming that it is blocked on a
// kernel lock. kLongWait applies where a timeout would make the mount give the directory a new inode number; kShortWait
// applies otherwise.
constexpr Duration kShortWait = 5ms, kLongWait = 250ms;
constexpr Duration kForgetComes = 5ms;  // how long to wait for a FORGET, which the kernel sends at once
constexpr Duration kReleasesCome = 1s;
constexpr uint64_t kWorthKeeping = 64 << 10;

}  // namespace

KernelCaches::KernelCaches(MountFs& fs)
    : fs_(fs),
      cached_(fs.ledger()),
      guarded_(fs.ledger(), RecordKind::kGuarded),
      answered_(fs.loop(), fs.processes(), cached_),
      moves_(fs.ledger(), kernel_),
      tasks_(fs.loop()),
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
  // A crashed worker may already have changed `name`, and with it the link count of some inode, but we don't know which
  // inode. So invalidate the attributes of all inodes, but only on the first call.
  if (!std::exchange(doubted_links_, true)) {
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
  // Wait only briefly for the invalidations. They need a directory's lock in the kernel, which the thread that waits
  // for our answer may hold.
  co_await notifier_.Await(calls, kNamesLocked);
  std::erase_if(doubts_, [](const NotificationPtr& call) { return call->done; });
}

bool KernelCaches::Knows(InodeId inode) const { return inode == fs_.root() || fs_.nodes().Knows(inode); }

std::vector<InodeId> KernelCaches::KnownFiles() const {
  std::vector<InodeId> files;
  for (const uint64_t node : fs_.nodes().AllTold()) {
    const InodeId inode = fs_.nodes().InodeOf(node);
    if (!moves_.Find(node) && fs_.IsLive(inode)) files.push_back(inode);
  }
  return files;
}

void KernelCaches::Orphaned(InodeId file) {
  if (notifier_.started()) fs_.names().Removed(file);
}

Task<void> KernelCaches::Drop(InodeId inode, bool directory) {
  if (!notifier_.started() || MUTATED("mount:drop")) co_return;
  if (directory) co_await StopUsingNames(inode, {});
  // If the lease on this open file was inherited from the mount's previous process, nothing else reports that other
  // mounts may now change the file. So start keeping the kernel's size of it up to date here.
  if (const KernelFilePtr file = fs_.files().Find(inode); file && std::exchange(file->inherited, false))
    fs_.follower().Exposed(file);
  co_await DropInode(inode, directory ? std::nullopt : std::optional<uint64_t>(0));
  if (directory && Knows(inode)) fs_.working_dirs().Recalled();
}

void KernelCaches::GivesPermissions(const client::Attr& attr, uint32_t thread) {
  if (thread != 0 && S_ISDIR(attr.mode) && (attr.leased || fs_.engine().FindPathLease(attr.inode)))
    answered_.Add(thread, attr.inode, {});
}

Task<void> KernelCaches::DropPart(InodeId inode, const std::string& name) {
  if (!notifier_.started()) co_return;
  if (name.empty()) co_await AwaitEndsGiven(inode);
  else co_await StopUsingNames(inode, name);
  co_await DropInode(inode, std::nullopt);
}

// Returns whether the kernel should keep its cached pages below `end` while another client appends to the file. That
// restricts the writer, so it is worthwhile only for at least kWorthKeeping bytes. Returns false if the kernel's size
// of the file was lowered, because the kernel may then have zeroed parts of those pages.
bool KernelCaches::MayKeepBelow(InodeId inode, uint64_t end) const {
  const KernelFilePtr file = fs_.files().Find(inode);
  if (!notifier_.started() || !file || file->inherited || !file->size || file->size->lowered) return false;
  return file->pages.cached.begin + kWorthKeeping <= std::min(end, file->pages.cached.end);
}

Task<bool> KernelCaches::HasLockedStores(InodeId inode) {
  const KernelFilePtr file = fs_.files().Find(inode);
  if (!file) co_return false;
  co_return co_await fs_.mappings().BeforeSharing(*file);
}

Task<void> KernelCaches::FinishAppend(InodeId file) { return fs_.appends().Finish(file); }

Task<void> KernelCaches::DropMappable() {
  TaskGroup drops(fs_.loop());
  for (const InodeId file : fs_.files().Mappable()) drops.Spawn(DropInode(file, 0));
  co_await drops.Join();
}

// The kernel queues a RELEASE before close(2) returns, but does not wait for it.
Task<bool> KernelCaches::IsStillOpen(InodeId file, int flags) {
  if (notifier_.started()) static_cast<void>(co_await fs_.queue().Drain(fs_.NodeOf(file), fs_.device(), kReleasesCome));
  const auto counts = [flags](const FileHandle* handle) { return !handle->released && (handle->flags & flags) != 0; };
  co_return std::ranges::any_of(fs_.HandlesOf(file), counts);
}

// Invalidates the inode's attributes, and its pages from the offset `pages_from` on, if given. The kernel creates a new
// inode only when the thread that looked it up runs again after our answer. An invalidation before that has no effect,
// and the thread would then cache stale data. So retry until the kernel has the inode, or a timeout passes.
Task<void> KernelCaches::DropInode(InodeId inode, std::optional<uint64_t> pages_from) {
  const Duration timeout = fs_.nodes().IsExact(fs_.NodeOf(inode)) ? kGivenUp : kGivenUpInexact;
  const SteadyTime end = std::chrono::steady_clock::now() + timeout;
  for (;;) {
    bool dropped = false;
    const KernelFilePtr file = pages_from ? fs_.files().FindOrBlank(inode) : nullptr;
    if (file) dropped = co_await fs_.pages().DropAll(*file, *pages_from);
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
  if (S_ISREG(last.mode)) fs_.follower().Exposed(fs_.files().Find(last.inode));
  if (fs_.nodes().Knows(last.inode)) fs_.removed().MayBeLost(last, WallNanoseconds());
}

bool KernelCaches::IsOutdated(InodeId file) const { return invalidations_->Find(file) != nullptr; }

Task<void> KernelCaches::DropOutdated(InodeId file) { return invalidations_->Drop(file); }

Task<void> KernelCaches::DropAllOutdated(InodeId file) {
  if (invalidations_->empty()) co_return;
  co_await invalidations_->AwaitAll();
  co_await invalidations_->Drop(file);
}

bool KernelCaches::HasPages(InodeId file) const {
  const KernelFilePtr known = fs_.files().Find(file);
  if (!known || !known->pages.used || known->pages.copied) return false;
  return asker_ != copier_ || std::chrono::steady_clock::now() >= copied_at_ + kCopiesOn;
}

void KernelCaches::Copied(KernelFile& file, uint32_t thread) {
  file.pages.copied = true;
  if (thread == 0) return;  // don't record id 0, which all threads in other pid namespaces share
  copier_ = thread;
  copied_at_ = std::chrono::steady_clock::now();
}

Task<void> KernelCaches::WaitFor(Duration limit) {
  const auto timer = fs_.loop().RunAfter(limit, [this] { notifier_.changed().WakeAll(); });
  co_await notifier_.changed().Wait();
}

NotificationPtr KernelCaches::BeginProbe(uint64_t directory) {
  return notifier_.ExpireNames({moves_.Find(directory)->parent}, {moves_.ProbeName(directory)});
}

Task<DirectoryMoves::Step> KernelCaches::PlanMove(uint64_t directory, uint64_t parent, std::string name,
                                                  Walker walker) {
  using Step = DirectoryMoves::Step;
  const Step step = notifier_.started() ? moves_.Plan(directory, parent, name) : Step::kNone;
  if (step == Step::kProbe) {
    const bool repeated = moves_.IsRepeated(walker);
    const Notifications probes = {BeginProbe(directory)};
    const Duration limit = repeated && moves_.Find(directory)->probe ? kLongWait : kShortWait;
    co_await notifier_.Await(probes, limit);
    co_return moves_.AfterProbe(directory, walker, repeated, *probes.front());
  }
  if (step != Step::kDropOldName) co_return step;
  const Notifications drops = {notifier_.DropName(moves_.Find(directory)->parent, moves_.NameOf(directory))};
  if (moves_.MayGetLocks(walker)) {
    co_await notifier_.Await(drops, kLongWait);
    if (moves_.AfterDrop(walker, *drops.front()) == Step::kTry) co_return Step::kTry;
  }
  bool late = false;
  const auto timer = WakeAfter(fs_.loop(), kForgetComes, notifier_.changed(), &late);
  while (moves_.Find(directory) && !late) co_await notifier_.changed().Wait();
  co_return moves_.AfterForget(directory);
}

Task<void> KernelCaches::Place(InodeId directory, uint64_t parent, std::string name, uint32_t thread) {
  using Step = DirectoryMoves::Step;
  Walker walker{.thread = thread};
  if (moves_.Plan(fs_.NodeOf(directory), parent, name) != Step::kNone)
    walker.call = co_await fs_.processes().CallOf(thread);
  while (directory != fs_.root()) {
    if (moves_.IsDead(fs_.NodeOf(directory))) fs_.nodes().Renumber(directory);
    const uint64_t node = fs_.NodeOf(directory);
    const Step planned = co_await PlanMove(node, parent, name, walker);
    // The directory was renumbered meanwhile, so start over with the new number.
    if (fs_.NodeOf(directory) != node) continue;
    const Step step = moves_.Conclude(planned, node, parent, name, walker);
    if (step == Step::kTry) moves_.Follow(node, BeginProbe(node));
    if (step != Step::kRefused) co_return;
    // The kernel can't move the directory's dentry to the new path, so give the directory a new inode number. The
    // kernel then has it at both paths until nothing uses the old one.
    fs_.nodes().Renumber(directory);
    co_await ExpireNames(directory);
    DropAttributes(directory);
  }
}

}  // namespace shoal::fuse

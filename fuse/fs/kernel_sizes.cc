#include "fuse/fs/kernel_sizes.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <random>
#include <thread>

#include "client/state/core.h"
#include "common/os/mount_info.h"
#include "common/os/system_calls.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {

constexpr Duration kLookAtThread = 1ms;
constexpr Duration kSizePatience = 2s;  // for a thread to run, or to get the lock of the mount point
constexpr int kLowerTries = 16;
constexpr int kLooksAsleep = 20;   // after which a thread waits for more than a read
constexpr size_t kMaxStores = 16;  // of a file; each takes a thread
constexpr size_t kMaxStuckProbes = 4;

// The size that the kernel has for what `name` leads to. The second lookup fails, which removes the name again.
std::optional<uint64_t> SizeBehind(const std::string& device, const std::string& name) {
  for (const MountEntry& mount : MountsOf(device)) {
    const Descriptor top(open(mount.mountpoint.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    struct statx st {};
    const auto look = [&](const char* path) {
      return statx(top.get(), path, AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_SIZE, &st) == 0;
    };
    if (!top || !look("") || fmt::format("{}:{}", st.stx_dev_major, st.stx_dev_minor) != device) continue;
    if (!look(name.c_str())) continue;
    const uint64_t size = st.stx_size;
    look(name.c_str());
    return size;
  }
  return std::nullopt;
}

}  // namespace

struct KernelSizes::Probe {
  client::Attr attr;
  std::weak_ptr<const Notification> sent;
  bool answered = false;
  uint32_t thread = 0;           // that was answered, until it asks again; 0: it can't be seen
  uint64_t most_before = 0;      // File::most until the answer
  std::optional<uint64_t> seen;  // written by the thread
};

KernelSizes::KernelSizes(MountFs& fs)
    : fs_(fs),
      lowered_(fs.loop()),
      probe_prefix_(fmt::format(".shoal-size-{:08x}{:08x}-", std::random_device()(), std::random_device()())) {}

bool KernelSizes::IsChangeable(const client::Attr& attr) const { return S_ISREG(attr.mode) && fs_.IsLive(attr.inode); }

KernelSizes::File& KernelSizes::Of(InodeId file, uint64_t size) {
  const auto [found, is_new] = files_.try_emplace(file);
  if (is_new) found->second.most = fs_.engine().HeldSince(file, 0) && !fs_.ends().WasShared(file) ? size : UINT64_MAX;
  return found->second;
}

bool KernelSizes::IsSized(InodeId file) const {
  const auto found = files_.find(file);
  if (found == files_.end() || found->second.written != 0 || fs_.ends().MayBeExtending(file)) return false;
  return found->second.sized && fs_.engine().HeldSince(file, *found->second.sized);
}

// With all that the engine has learnt since.
client::Attr KernelSizes::Renewed(const client::Attr& attr) const {
  const FileHandle* open = fs_.AnyHandle(attr.inode);
  return open ? client::WithLocal(*open->handle->state(), attr) : attr;
}

// ---- answers ----

Task<void> KernelSizes::Prepare(client::Attr* attr, uint32_t thread, Use use) {
  if (!IsChangeable(*attr)) co_return;
  const InodeId file = attr->inode;
  const uint64_t clock = fs_.engine().LeaseClock();
  const bool forced = use == Use::kForced || use == Use::kSet;
  bool raises = false;
  if (use != Use::kSet && fs_.caches().IsOutdated(file)) co_await fs_.caches().DropOutdated(file);
  if (use != Use::kSet && !fs_.ends().IsSettled(file, thread)) co_await fs_.ends().Settle(attr);
  if (forced && stores_.contains(file)) {
    (void)co_await AwaitStores(file);
    attr->size = Renewed(*attr).size;
  } else if (!forced && fs_.nodes().Knows(file)) {
    if (use == Use::kRead && MayBeTooLong(file, attr->size)) co_await Lower(*attr);
    // A notification that raises the size makes the kernel discard this answer, with a new mode in it. stat(2) shows
    // that all the same, and its caller may go on to map the file.
    raises = !IsSized(file) && fs_.IsOpen(file) &&
             (use == Use::kRead || Of(file, attr->size).access == AccessOf(*attr) || IsInStat(thread));
    if (raises) co_await Raise(*attr, clock);
  }
  if (const auto found = files_.find(file); found != files_.end() && use != Use::kRead && !raises)
    found->second.access = AccessOf(*attr);
  if (!fs_.engine().HeldSince(file, clock)) attr->leased = false;
}

bool KernelSizes::MayList(const client::Attr& attr) const {
  if (!IsChangeable(attr) || !fs_.nodes().Knows(attr.inode)) return true;
  if (!fs_.ends().IsSettled(attr.inode, 0) || fs_.caches().IsOutdated(attr.inode)) return false;
  return IsSized(attr.inode) || !fs_.caches().IsPaged(attr.inode) || !fs_.IsOpen(attr.inode);
}

void KernelSizes::Told(const client::Attr& attr, uint32_t thread, bool forced) {
  if (!IsChangeable(attr)) return;
  const InodeId file = attr.inode;
  if (!fs_.nodes().Knows(file)) {
    const std::optional<uint64_t> sized = attr.leased ? std::optional(fs_.engine().LeaseClock()) : std::nullopt;
    files_[file] = {.most = attr.size, .sized = sized, .access = AccessOf(attr)};
    return;
  }
  File& known = Of(file, attr.size);
  const bool lowers = !forced && attr.size < known.most && fs_.caches().IsPaged(file);
  known.lowered |= lowers;
  known.most = forced && !stores_.contains(file) ? attr.size : std::max(known.most, attr.size);
  if (thread == 0) known.access = AccessOf(attr);
  if (forced || lowers || (attr.leased && !IsSized(file) && fs_.caches().IsPaged(file)))
    fs_.caches().GivesEnd(file, thread);
}

void KernelSizes::Reaches(InodeId file, uint64_t size) {
  if (const auto found = files_.find(file); found != files_.end())
    found->second.most = std::max(found->second.most, size);
}

void KernelSizes::ReachesDirectly(InodeId file, uint64_t size) {
  if (const auto found = files_.find(file); found != files_.end()) found->second.written = size;
}

Task<void> KernelSizes::FillsPages(client::Attr attr, uint64_t end) {
  if (!IsChangeable(attr)) co_return;
  attr = Renewed(attr);
  // The page at the old end of a direct write may be cached. These pages come before it, or it is one of them.
  if (fs_.ends().IsSettled(attr.inode, 0)) co_await Raise(attr, fs_.engine().LeaseClock());
  else (void)co_await ExtendNow(attr.inode, std::min(end, attr.size));
}

Task<void> KernelSizes::Emptied(InodeId file) {
  if (stores_.contains(file)) (void)co_await AwaitStores(file);
  if (!stores_.contains(file)) Of(file, 0).most = 0;
}

// ---- raising ----

Task<void> KernelSizes::Raise(client::Attr attr, uint64_t clock) {
  co_await fs_.caches().AwaitEndsGiven(attr.inode);
  const uint64_t size = std::min(attr.size, Renewed(attr).size);
  const bool told = co_await ExtendNow(attr.inode, size);
  if (!told || !fs_.nodes().Knows(attr.inode)) co_return;
  File& known = Of(attr.inode, size);
  known.sized = std::max(clock, known.sized.value_or(0));
  if (size >= std::min(known.written, Renewed(attr).size)) known.written = 0;
}

void KernelSizes::Extend(InodeId file, uint64_t size) { BeginStore(file, size); }

Task<bool> KernelSizes::ExtendNow(InodeId file, uint64_t size) {
  const bool begun = BeginStore(file, size);
  const bool past = co_await AwaitStores(file);
  co_return begun&& past;
}

bool KernelSizes::BeginStore(InodeId file, uint64_t size) {
  Notifier& notifier = fs_.caches().notifier();
  if (!notifier.started() || size == 0 || !fs_.nodes().Knows(file)) return true;
  std::vector<std::shared_ptr<Store>>& stores = stores_[file];
  std::erase_if(stores, [](const auto& one) { return one->sent->done; });
  if (stores.size() >= kMaxStores) return false;
  Reaches(file, size);
  stores.push_back(std::make_shared<Store>(Store{notifier.Extend(fs_.NodeOf(file), size), size}));
  return true;
}

Task<bool> KernelSizes::AwaitStores(InodeId file) {
  if (!stores_.contains(file)) co_return true;
  Notifier& notifier = fs_.caches().notifier();
  const std::vector<std::shared_ptr<Store>> stores = stores_[file];
  const SteadyTime until = std::chrono::steady_clock::now() + kSizePatience;
  for (const std::shared_ptr<Store>& store : stores) {
    const Notifications sent = {store->sent};
    while (!store->IsPast()) {
      if (std::chrono::steady_clock::now() > until) co_return false;
      co_await notifier.Await(sent, kLookAtThread);
      store->sleeps |= Notifier::Sleeps(store->sent);
    }
  }
  if (const auto found = stores_.find(file); found != stores_.end()) {
    std::erase_if(found->second, [](const auto& one) { return one->sent->done; });
    if (found->second.empty()) stores_.erase(found);
  }
  co_return true;
}

// ---- lowering ----

Task<void> KernelSizes::AwaitLowered(InodeId file) {
  while (lowering_.contains(file)) co_await lowered_.Wait();
}

Task<void> KernelSizes::AwaitZeroing(InodeId file) {
  const auto found = files_.find(file);
  if (found == files_.end() || !found->second.probe) co_return;
  const Notifications probe = {found->second.probe};
  const uint32_t thread = found->second.prober;
  for (int asleep = 0; !AreDone(probe) && asleep < kLooksAsleep;) {
    co_await fs_.caches().notifier().Await(probe, kLookAtThread);
    asleep = RunTime(thread) ? 0 : asleep + 1;
  }
}

Task<void> KernelSizes::UndoZeroing(InodeId file, uint64_t offset, uint64_t length) {
  Of(file, 0).lowered = false;
  co_await AwaitZeroing(file);
  co_await fs_.caches().AwaitEndsGiven(file);
  co_await fs_.caches().DropMisplaced(file, offset, length);
}

Task<void> KernelSizes::Lower(client::Attr attr) {
  const InodeId file = attr.inode;
  if (!IsChangeable(attr)) co_return;
  co_await AwaitLowered(file);
  lowering_.insert(file);
  for (int tries = 0; tries < kLowerTries && fs_.IsOpen(file); ++tries) {
    const uint64_t size = Renewed(attr).size;
    if (Of(file, size).most <= size) break;
    (void)co_await AwaitStores(file);
    const bool may_help = co_await TryLower(attr);
    if (!may_help) break;
  }
  lowering_.erase(file);
  lowered_.WakeAll();
}

Task<bool> KernelSizes::TryLower(client::Attr attr) {
  std::erase_if(stuck_probes_, [](const NotificationPtr& one) { return one->done; });
  if (stuck_probes_.size() >= kMaxStuckProbes) co_return false;
  const std::string name = probe_prefix_ + std::to_string(++probes_begun_);
  const auto probe = std::make_shared<Probe>();
  probe->attr = attr;
  probes_[name] = probe;
  Notifier& notifier = fs_.caches().notifier();
  // A thread of a killed process may wait for its answer, so it must not keep descriptors such as /dev/fuse.
  std::function<void()> look = [probe, name, device = fs_.device()] {
    std::thread([&] {
      CloseFromInThread(STDERR_FILENO + 1);
      probe->seen = SizeBehind(device, name);
    }).join();
  };
  const Notifications sent = {notifier.Run(std::move(look))};
  probe->sent = sent.front();
  const SteadyTime until = std::chrono::steady_clock::now() + kSizePatience;
  // Asleep twice: the first time, it may have been waiting for the answer to its second lookup.
  for (int asleep = 0; !AreDone(sent) && asleep < 2 && std::chrono::steady_clock::now() < until;) {
    co_await notifier.Await(sent, kLookAtThread);
    asleep = probe->thread != 0 && !RunTime(probe->thread) ? asleep + 1 : 0;
  }
  probes_.erase(name);
  const auto found = files_.find(attr.inode);
  if (!probe->answered) {
    if (!AreDone(sent)) stuck_probes_.push_back(sent.front());
    else if (found != files_.end()) found->second.most = Renewed(attr).size;  // there is no way to the mount
    co_return false;
  }
  if (found == files_.end()) co_return false;
  uint64_t& most = found->second.most;
  // A thread that has not come back waits for a page behind the new end, unless it has asked again.
  const bool taken = AreDone(sent) ? probe->seen && *probe->seen <= most : probe->thread != 0;
  if (!taken) most = std::max(most, probe->most_before);
  co_return AreDone(sent) || taken;
}

std::optional<client::Attr> KernelSizes::AnswerProbe(const std::string& name, uint32_t thread) {
  const auto found = probes_.find(name);
  if (found == probes_.end()) return std::nullopt;
  Probe& probe = *found->second;
  probe.thread = 0;
  if (probe.answered || !fs_.IsOpen(probe.attr.inode)) return std::nullopt;
  probe.answered = true;
  probe.thread = thread;
  client::Attr attr = Renewed(probe.attr);
  attr.leased = false;
  File& known = Of(attr.inode, attr.size);
  known.lowered = true;
  known.probe = probe.sent.lock();
  known.prober = thread;
  probe.most_before = std::exchange(known.most, attr.size);
  if (const auto stores = stores_.find(attr.inode); stores != stores_.end()) {
    for (const std::shared_ptr<Store>& store : stores->second) {
      if (!store->IsPast()) known.most = std::max(known.most, store->size);
    }
  }
  fs_.caches().GivesEnd(attr.inode, thread);
  return attr;
}

}  // namespace shoal::fuse

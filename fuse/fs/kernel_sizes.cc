#include "fuse/fs/kernel_sizes.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <random>

#include "common/os/mount_info.h"
#include "common/os/system_calls.h"
#include "fuse/fs/mount_fs.h"
#include "fuse/mounting/mount_table.h"

namespace shoal::fuse {
namespace {

constexpr Duration kLookAtThread = 1ms;
constexpr Duration kSizePatience = 10s;  // for a thread to run
constexpr Duration kTopLockHeld = 2s;    // for a probe's thread to get the lock of the mount point
constexpr int kProbeTries = 16;
constexpr int kLooksAsleep = 20;   // after which a thread waits for more than a read
constexpr size_t kMaxStores = 16;  // of a file; each takes a thread
constexpr size_t kMaxStuckProbes = 4;

struct Seen {
  uint64_t size = 0;
  KernelFile::Permissions permissions;
};

// What the kernel has of the file that `name` leads to. The second lookup fails, which removes the name again.
std::optional<Seen> SeenBehind(const std::string& device, const std::string& name) {
  for (const MountEntry& mount : MountsOf(device)) {
    const Descriptor top(open(mount.mountpoint.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    struct statx st {};
    const auto look = [&](const char* path) {
      return statx(top.get(), path, AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_BASIC_STATS, &st) == 0;
    };
    if (!top || !look("") || DeviceOf(st) != device) continue;
    if (!look(name.c_str())) continue;
    const Seen seen{st.stx_size, {st.stx_mode, st.stx_uid, st.stx_gid}};
    look(name.c_str());
    return seen;
  }
  return std::nullopt;
}

}  // namespace

struct KernelSizes::Probe {
  client::Attr attr;
  std::weak_ptr<const Notification> sent;
  bool lowers = false;  // otherwise it is for the permissions
  bool answered = false;
  bool outgrown = false;     // it was refused, as a direct write has made the file longer than KernelFiles::Settle knew
  uint32_t thread = 0;       // that was answered, until it asks again; 0: it can't be seen
  uint64_t most_before = 0;  // SizeBounds::most until the answer
  std::optional<Seen> seen;  // written by the thread
  std::atomic<uint32_t> runner = 0;  // that thread, once it has begun
};

KernelSizes::KernelSizes(MountFs& fs)
    : fs_(fs),
      probed_(fs.loop()),
      probe_prefix_(fmt::format(".shoal-size-{:08x}{:08x}-", std::random_device()(), std::random_device()())) {}

KernelFile::SizeBounds& KernelSizes::BoundsOf(KernelFile& file, uint64_t size) {
  if (file.size) return *file.size;
  const bool unchanged = fs_.engine().HeldSince(file.inode, 0) && !file.shared;
  return file.size.emplace(KernelFile::SizeBounds{.most = unchanged ? size : UINT64_MAX});
}

// ---- stores ----

bool KernelSizes::BeginStore(KernelFile& file, uint64_t size) {
  Notifier& notifier = fs_.caches().notifier();
  if (!notifier.started() || size == 0 || !fs_.nodes().Knows(file.inode)) return true;
  auto& stores = file.in_flight.stores;
  std::erase_if(stores, [](const auto& one) { return one->sent->done; });
  if (stores.size() >= kMaxStores) return false;
  file.Reaches(size);
  const KernelFile::Store store{.sent = notifier.Extend(fs_.NodeOf(file.inode), size), .size = size};
  stores.push_back(std::make_shared<KernelFile::Store>(store));
  return true;
}

Task<bool> KernelSizes::AwaitStores(KernelFile& file) {
  Notifier& notifier = fs_.caches().notifier();
  const std::vector<std::shared_ptr<KernelFile::Store>> stores = file.in_flight.stores;
  const SteadyTime until = std::chrono::steady_clock::now() + kSizePatience;
  for (const std::shared_ptr<KernelFile::Store>& store : stores) {
    const Notifications sent = {store->sent};
    while (!store->IsPast()) {
      if (std::chrono::steady_clock::now() > until) co_return false;
      co_await notifier.Await(sent, kLookAtThread);
      store->sleeps |= Notifier::Sleeps(store->sent);
    }
  }
  std::erase_if(file.in_flight.stores, [](const auto& one) { return one->sent->done; });
  co_return true;
}

Task<bool> KernelSizes::Store(KernelFile& file, uint64_t size) {
  const bool begun = BeginStore(file, size);
  const bool past = co_await AwaitStores(file);
  co_return begun&& past;
}

// ---- probes ----

Task<void> KernelSizes::AwaitZeroing(const KernelFile& file) {
  if (!file.in_flight.probe) co_return;
  const Notifications probe = {file.in_flight.probe};
  const uint32_t thread = file.in_flight.prober;
  for (int asleep = 0; !AreDone(probe) && asleep < kLooksAsleep;) {
    co_await fs_.caches().notifier().Await(probe, kLookAtThread);
    asleep = RunTime(thread) ? 0 : asleep + 1;
  }
}

Task<void> KernelSizes::BeginProbing(KernelFile& file) {
  while (file.in_flight.probing) co_await probed_.Wait();
  file.in_flight.probing = true;
}

void KernelSizes::EndProbing(KernelFile& file) {
  file.in_flight.probing = false;
  probed_.WakeAll();
}

Task<void> KernelSizes::Lower(KernelFile& file, client::Attr attr) {
  if (!fs_.IsChangeable(attr)) co_return;
  co_await BeginProbing(file);
  for (int tries = 0; tries < kProbeTries && file.handles.all > 0; ++tries) {
    const uint64_t size = fs_.Renewed(attr).size;
    if (BoundsOf(file, size).most <= size) break;
    const bool may_help = co_await TryProbe(file, attr, true);
    if (!may_help) break;
  }
  EndProbing(file);
}

Task<bool> KernelSizes::ProbeOnce(KernelFile& file, client::Attr attr) {
  co_await BeginProbing(file);
  bool may_help = true;
  if (!file.Has(PermissionsOf(attr))) may_help = co_await TryProbe(file, attr, false);
  EndProbing(file);
  co_return may_help;
}

Task<bool> KernelSizes::TryProbe(KernelFile& file, client::Attr attr, bool lowers) {
  (void)co_await AwaitStores(file);
  std::erase_if(stuck_probes_, [](const NotificationPtr& one) { return one->done; });
  if (stuck_probes_.size() >= kMaxStuckProbes) co_return false;
  const std::string name = probe_prefix_ + std::to_string(++probes_begun_);
  const auto probe = std::make_shared<Probe>();
  probe->attr = attr;
  probe->lowers = lowers;
  probes_[name] = probe;
  Notifier& notifier = fs_.caches().notifier();
  std::function<void()> look = [probe, name, device = fs_.device()] {
    RunWithoutDescriptors([&] {
      probe->runner = static_cast<uint32_t>(ThreadId());
      probe->seen = SeenBehind(device, name);
    });
  };
  const Notifications sent = {notifier.Run(std::move(look))};
  probe->sent = sent.front();
  const SteadyTime begun = std::chrono::steady_clock::now();
  // Asleep twice: the first time, it may have been waiting for the answer to a lookup.
  for (int asleep = 0; !AreDone(sent) && asleep < 2 && std::chrono::steady_clock::now() < begun + kSizePatience;) {
    co_await notifier.Await(sent, kLookAtThread);
    const bool overdue = std::chrono::steady_clock::now() > begun + kTopLockHeld;
    const uint32_t watched = probe->thread == 0 && overdue ? probe->runner.load() : probe->thread;
    asleep = watched != 0 && !RunTime(watched) ? asleep + 1 : 0;
  }
  probes_.erase(name);
  if (probe->outgrown) co_return true;
  if (!probe->answered) {
    if (!AreDone(sent)) stuck_probes_.push_back(sent.front());
    else if (file.size && lowers) file.size->most = fs_.Renewed(attr).size;  // there is no way to the mount
    co_return false;
  }
  if (!file.size) co_return false;
  uint64_t& most = file.size->most;
  // A thread that has not come back waits for a page behind the new end, unless it has asked again.
  const bool taken = AreDone(sent) ? probe->seen && probe->seen->size <= most : probe->thread != 0;
  if (!taken) most = std::max(most, probe->most_before);
  const KernelFile::Permissions told = PermissionsOf(probe->attr);
  if (taken && file.access.permissions == told && (!AreDone(sent) || probe->seen->permissions == told))
    file.access.certain = true;
  co_return AreDone(sent) || taken;
}

std::optional<client::Attr> KernelSizes::AnswerProbe(const std::string& name, uint32_t thread) {
  const auto found = probes_.find(name);
  if (found == probes_.end()) return std::nullopt;
  Probe& probe = *found->second;
  probe.thread = 0;
  const KernelFilePtr file = fs_.files().Find(probe.attr.inode);
  if (probe.answered || !file || (probe.lowers && file->handles.all == 0)) return std::nullopt;
  client::Attr attr = fs_.Renewed(probe.attr);
  probe.outgrown = !probe.lowers && attr.size > probe.attr.size && !file->IsSettled(0);
  if (probe.outgrown) return std::nullopt;
  probe.answered = true;
  probe.thread = thread;
  attr.leased = false;
  KernelFile::SizeBounds& size = BoundsOf(*file, attr.size);
  size.lowered = true;
  file->in_flight.probe = probe.sent.lock();
  file->in_flight.prober = thread;
  // Nothing renews the size of a file that is not open, so the kernel may have been told a larger one meanwhile.
  const bool is_newest = file->handles.all > 0;
  if (!is_newest && attr.size < size.most) size.sized.reset();
  probe.most_before = std::exchange(size.most, is_newest ? attr.size : std::max(size.most, attr.size));
  for (const std::shared_ptr<KernelFile::Store>& store : file->in_flight.stores) {
    if (!store->IsPast()) file->Reaches(store->size);
  }
  fs_.caches().GivesEnd(attr.inode, thread);
  return attr;
}

}  // namespace shoal::fuse

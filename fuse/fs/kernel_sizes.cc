#include "fuse/fs/kernel_sizes.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <random>

#include "common/base/log.h"
#include "common/os/mount_info.h"
#include "common/os/system_calls.h"
#include "fuse/fs/mount_fs.h"
#include "fuse/kernel/file_steps.h"
#include "fuse/mounting/mount_table.h"
#include "fuse/proc/own_threads.h"

namespace shoal::fuse {
namespace {

constexpr Duration kLookAtThread = 1ms;
constexpr Duration kSizeTimeout = 10s;  // timeout for a helper thread to set a file's size in the kernel
constexpr Duration kTopLockHeld = 2s;   // how long a lookup thread may be blocked on the mount root's directory lock
constexpr int kProbeTries = 16;
constexpr int kLowerRounds = 8;  // how often a short read calls Lower before it fails
// AwaitZeroing stops waiting for the thread that zeroes a cached page after finding it blocked this many times in a
// row. The thread is then blocked on something slower than a read.
constexpr int kLooksAsleep = 20;
constexpr size_t kMaxStores = 16;  // limit on pending FUSE_NOTIFY_STOREs per file; each takes a thread
constexpr size_t kMaxStuckProbes = 4;

struct Seen {
  uint64_t size = 0;
  KernelFile::Permissions permissions;
};

// What a probe's thread has found so far. The event loop reads it while that thread runs.
struct Sighting {
  enum Stage { kLooking, kSeen, kFailed, kUnreachable };
  std::atomic<Stage> stage = kLooking;
  Seen seen;  // valid at kSeen
};

// Looks `name` up under a mount point of `device`, and reports the size and permissions that the kernel then has for
// that file. Then looks it up again; the mount fails that lookup, which removes the name from the kernel's cache.
void LookBehind(const std::string& device, const std::string& name, Sighting& sighting) {
  for (const MountEntry& mount : MountsOf(device)) {
    const Descriptor top(open(mount.mountpoint.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    struct statx st {};
    const auto look = [&](const char* path) {
      return statx(top.get(), path, AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_BASIC_STATS, &st) == 0;
    };
    if (!top || !look("") || DeviceOf(st) != device) continue;
    if (look(name.c_str())) {
      sighting.seen = {st.stx_size, {st.stx_mode, st.stx_uid, st.stx_gid}};
      sighting.stage = Sighting::kSeen;
      look(name.c_str());
      return;
    }
    // A mount point that this process may not search, or whose directory is gone, will never serve.
    if (errno != EACCES && errno != ENOENT && errno != ESTALE && errno != ENOTDIR) sighting.stage = Sighting::kFailed;
  }
  if (sighting.stage == Sighting::kLooking) sighting.stage = Sighting::kUnreachable;
}

}  // namespace

struct KernelSizes::Probe {
  client::Attr attr;
  std::weak_ptr<const Notification> sent;
  bool lowers = false;  // true: the probe lowers the size; false: it sets the permissions
  bool answered = false;
  // The mount failed this LOOKUP, because an unfinished direct write has extended the file beyond `attr.size`. The
  // caller must invalidate the stale pages (KernelFiles::Settle) and try again.
  bool outgrown = false;
  // The thread whose LOOKUP was answered. It is 0 once that thread sends its next LOOKUP, or if it is in another pid
  // namespace.
  uint32_t thread = 0;
  uint64_t most_before = 0;  // the upper bound on the kernel's size before the LOOKUP was answered
  Sighting sighting;
  std::atomic<uint32_t> runner = 0;  // the id of the probe's thread while it runs; otherwise 0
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
  if (file.size && size <= file.size->least) return true;
  auto& stores = file.in_flight.stores;
  std::erase_if(stores, [](const auto& one) { return one->sent->done; });
  if (stores.size() >= kMaxStores) return false;
  RecordSize(file, size);
  file.Reaches(size);
  const KernelFile::Store store{.sent = notifier.Extend(fs_.NodeOf(file.inode), size), .size = size};
  stores.push_back(std::make_shared<KernelFile::Store>(store));
  return true;
}

Task<bool> KernelSizes::AwaitStores(KernelFile& file) {
  Notifier& notifier = fs_.caches().notifier();
  const std::vector<std::shared_ptr<KernelFile::Store>> stores = file.in_flight.stores;
  const SteadyTime until = std::chrono::steady_clock::now() + kSizeTimeout;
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
    asleep = IsBlocked(thread) ? asleep + 1 : 0;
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

Task<Status> KernelSizes::ExpectLowered(KernelFile& file, client::Attr attr) {
  const auto is_too_long = [&] {
    return fs_.IsChangeable(attr) && BoundsOf(file, fs_.Renewed(attr).size).most > fs_.Renewed(attr).size;
  };
  for (int round = 1;; ++round) {
    co_await Lower(file, attr);
    if (!is_too_long()) co_return Status();
    // An invalidation may wait for the reader's pages, and whoever keeps the probes out may wait for that.
    if (round == kLowerRounds || file.IsDropping()) break;
    co_await fs_.caches().notifier().Await(Notifications(stuck_probes_), kTopLockHeld);
  }
  LogWarning("inode {}: a read fails, since the kernel has not accepted that the file is shorter", file.inode.value);
  co_return Fail(ErrorCode::kIo, "the kernel has an outdated size of the file");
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
      LookBehind(device, name, probe->sighting);
      probe->runner = 0;
    });
  };
  const Notifications sent = {notifier.Run(std::move(look))};
  probe->sent = sent.front();
  const SteadyTime begun = std::chrono::steady_clock::now();
  // Wait until the lookup thread ends or is blocked in the kernel. It must be found blocked twice in a row, since it
  // may also block briefly on a lock that has nothing to do with the file. Waiting for a FUSE reply does not count:
  // after the kernel has discarded the size, the thread may wait for the attributes of the mount's root.
  int asleep = 0;
  while (!AreDone(sent) && asleep < 2 && std::chrono::steady_clock::now() < begun + kSizeTimeout) {
    co_await notifier.Await(sent, kLookAtThread);
    const bool overdue = std::chrono::steady_clock::now() > begun + kTopLockHeld;
    const uint32_t watched = probe->thread == 0 && overdue ? probe->runner.load() : probe->thread;
    asleep = watched != 0 && IsBlocked(watched) ? asleep + 1 : 0;
  }
  probes_.erase(name);
  if (probe->outgrown) co_return true;
  const Sighting::Stage stage = probe->sighting.stage;
  if (!probe->answered) {
    if (!AreDone(sent)) stuck_probes_.push_back(sent.front());
    else if (file.size && lowers && stage == Sighting::kUnreachable) file.size->most = fs_.Renewed(attr).size;
    co_return false;
  }
  if (!file.size) co_return false;
  uint64_t& most = file.size->most;
  // Decide whether the kernel has accepted the new size. If the lookup has returned, its result shows that. If the
  // thread is blocked within the lookup, it waits for a page beyond the new end, which it reaches only after it has set
  // the size. A thread that is merely late proves nothing.
  const Seen* seen = stage == Sighting::kSeen ? &probe->sighting.seen : nullptr;
  const bool taken = seen ? seen->size <= most : stage == Sighting::kLooking && asleep == 2 && probe->thread != 0;
  if (!taken) most = std::max(most, probe->most_before);
  // Only the statx result proves the permissions. If the size rises, Linux 7.3 can block on a page without having set
  // them (in fuse_change_attributes_i).
  const KernelFile::Permissions told = PermissionsOf(probe->attr);
  if (taken && seen && file.access.permissions == told && seen->permissions == told) file.access.certain = true;
  co_return stage != Sighting::kLooking || taken;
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
  file->MayShrink(attr.size);
  file->in_flight.probe = probe.sent.lock();
  file->in_flight.prober = thread;
  // `attr` has the current size only if the file is open here. Otherwise the kernel may have been given a newer, larger
  // size meanwhile, so don't lower `most`, the upper bound on the kernel's size.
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

// The part of KernelCaches that lets the kernel cache names (dentries), and expires them (docs/internals/kernel.md).
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include <algorithm>
#include <cerrno>
#include <ctime>
#include <ranges>

#include "client/cache/pending_invalidations.h"
#include "common/base/log.h"
#include "fuse/fs/convert.h"
#include "fuse/fs/kernel_caches.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {

// How long the kernel may cache a name (dentry). Each pair has the timeout for a first lookup, and the one for a name
// that is looked up again soon. kWithExpiry is for kernels that can expire names on request; another mount that changes
// the directory then waits for the timeout only if the directory stays locked. With kWithoutExpiry, it always waits.
constexpr NameTimeouts kWithoutExpiry{100ms, 1s}, kWithExpiry{100ms, 2s};
constexpr size_t kNamesAtOnce = 1000;  // names per batch; the kernel expires this many in a few milliseconds

// Returns the time left until the kernel treats a cached name with the deadline `until` as timed out. The kernel counts
// time in ticks, as CLOCK_MONOTONIC_COARSE does. Add two ticks: one because it rounds timeouts up, and one because a
// name is still valid during its last tick.
Duration LeftInTicks(SteadyTime until) {
  timespec now{}, tick{};
  clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
  clock_getres(CLOCK_MONOTONIC_COARSE, &tick);
  return until.time_since_epoch() + Duration(2 * ToNanoseconds(tick) - ToNanoseconds(now));
}

// Looks `name` up in `directory` through the kernel. Returns the directory's inode number if the name does not exist,
// and an empty id otherwise.
InodeId LookUpMissing(const std::string& directory, const std::string& name) {
  InodeId inode;
  RunWithoutDescriptors([&] {
    struct statx st {};
    const bool missing = statx(AT_FDCWD, (directory + "/" + name).c_str(), 0, 0, &st) != 0 && errno == ENOENT;
    if (missing && statx(AT_FDCWD, directory.c_str(), AT_STATX_DONT_SYNC, STATX_INO, &st) == 0)
      inode = InodeId(st.stx_ino);
  });
  return inode;
}

}  // namespace

void KernelCaches::InheritNames() {
  const SteadyTime now = std::chrono::steady_clock::now();
  cached_.Inherit(now + (kernel_.expires_names ? kWithExpiry : kWithoutExpiry).again);
  for (const uint64_t directory : std::ranges::to<std::vector>(guarded_.numbers())) GuardNames(InodeId(directory));
}

// Tests whether the kernel can expire a negative dentry, and sets expiry_works_. Linux 6.19 to 7.1 advertise expiry,
// but skip negative dentries and names that are being looked up (from Linux commit c9ba789dad15 to the revert that
// begins with c12bbaf7c2d1).
Task<bool> KernelCaches::ProbeExpiry(std::string directory, bool is_kernel_root) {
  if (!kernel_.expires_names) {
    // Stat the directory anyway. Until the kernel first fetches the root's attributes, it assumes that uid 0 owns the
    // root, and refuses a chmod by the real owner.
    co_await OnThread([&] { LookUpMissing(directory, "."); });
    co_return true;
  }
  // Look up a special name that the mount reports as missing without a permission check, because this user may not be
  // allowed to search the directory.
  const std::string name = fs_.sizes().MissingName();
  InodeId inode;
  co_await OnThread([&] { inode = LookUpMissing(directory, name); });
  if (!inode) co_return false;
  const Notifications calls = {notifier_.ExpireNames({is_kernel_root ? 1 : fs_.NodeOf(inode)}, {name})};
  co_await notifier_.Await(calls, fs_.options().timeout);
  expiry_works_ = AreDone(calls) && calls.front()->known;
  notifier_.changed().WakeAll();
  if (!expiry_works_) LogInfo("names are cached only briefly, as the kernel has not expired a missing one");
  co_return true;
}

Duration KernelCaches::MayCache(InodeId directory, const std::string& name, InodeId inode, uint32_t thread,
                                bool listed) {
  // Before the mount expires a name, it waits until the thread that asked for the name has processed the answer. It
  // can't observe threads in other pid namespaces (id 0), so their names get no cache time. Names in a directory
  // listing are the exception: the kernel holds the directory's lock until it has processed the listing, and expiry
  // waits for that lock.
  if (!names_ || (thread == 0 && !(listed && expiry_works_))) return {};
  const SteadyTime now = std::chrono::steady_clock::now();
  NameTimeouts timeouts = expiry_works_ ? kWithExpiry : kWithoutExpiry;
  timeouts = {std::min(timeouts.first, longest_name_), std::min(timeouts.again, longest_name_)};
  const Duration timeout = cached_.Add(directory, name, now, timeouts, inode);
  if (timeout > Duration() && thread != 0) answered_.Add(thread, directory, timeout);
  return timeout;
}

void KernelCaches::Removed(InodeId directory, const std::string& name, uint32_t thread) {
  // If the thread is in another pid namespace (id 0), go on treating the name as cached by the kernel, because the
  // mount can't see when that thread has processed the removal.
  if (thread == 0 || !cached_.Remove(directory, name)) return;
  answered_.Add(thread, directory, {});
}

bool KernelCaches::Moved(InodeId from, const std::string& name, InodeId to, const std::string& new_name, bool exchange,
                         uint32_t thread) {
  const CachedNames::Change change = cached_.Move(from, name, to, new_name, exchange || thread == 0);
  if (change.moved) answered_.Follow(from, to);
  if (change.moved && exchange) answered_.Follow(to, from);
  if (thread != 0 && (change.moved || change.replaced)) answered_.Add(thread, change.moved ? from : to, {});
  return change.moved;
}

// Without a lease, other clients have not waited for the expiry, and may have moved these names already.
void KernelCaches::ReportOutdatedNames() {
  for (const InodeId directory : invalidations_->TakeNewDirectories()) {
    if (IsOutdated(directory)) fs_.rename_sources().Unexpired(directory, cached_.NamesIn(directory));
  }
}

Task<void> KernelCaches::StopUsingNames(InodeId directory, std::string name) {
  const std::shared_ptr<Expiry> expiry = BeginExpiry(directory, std::move(name));
  for (SteadyTime due = std::chrono::steady_clock::now() + kChangeTakes; !expiry->done;) {
    const SteadyTime now = std::chrono::steady_clock::now();
    if (now >= due && expiry_works_ && fs_.names().IsChanging(directory)) co_return Guard(*expiry);
    if (now >= due) due = now + kChangeTakes;
    co_await WaitFor(due - now);
  }
}

void KernelCaches::GuardNames(InodeId directory) { Guard(*BeginExpiry(directory, {})); }

std::shared_ptr<KernelCaches::Expiry> KernelCaches::BeginExpiry(InodeId directory, std::string name) {
  const auto expiry = std::make_shared<Expiry>(directory);
  tasks_.Spawn(RunExpiry(expiry, std::move(name)));
  return expiry;
}

Task<void> KernelCaches::RunExpiry(std::shared_ptr<Expiry> expiry, std::string name) {
  const InodeId directory = expiry->directory;
  if (name.empty()) co_await ExpireNames(directory);
  else co_await ExpireName(directory, std::move(name));
  expiry->done = true;
  if (expiry->guards) guards_.erase(guards_.find(directory));
  if (!guards_.contains(directory)) guarded_.erase(directory.value);
  notifier_.changed().WakeAll();
}

void KernelCaches::Guard(Expiry& expiry) {
  if (expiry.done) return;
  expiry.guards = true;
  guards_.insert(expiry.directory);
  guarded_.insert(expiry.directory.value);
  DropAttributes(expiry.directory);
  if (HasBarriers()) fs_.rename_sources().Unexpired(expiry.directory, cached_.NamesIn(expiry.directory));
}

Task<void> KernelCaches::AwaitUnguarded(InodeId directory) {
  while (IsGuarded(directory)) co_await notifier_.changed().Wait();
}

Task<void> KernelCaches::ExpireNames(InodeId directory) {
  ReportOutdatedNames();
  while (!expiring_.insert(directory).second) co_await notifier_.changed().Wait();
  bool timed_out = !expiry_works_;
  while (true) {
    co_await answered_.Await(directory);
    std::vector<std::string> names = cached_.Take(directory, std::chrono::steady_clock::now());
    // Stop only when the kernel has no cached name left in the directory, and all threads have processed the answers
    // that we gave them there. While we waited, a rename may have brought in a cached name, or a thread may have got an
    // answer to a removal.
    if (names.empty() && !answered_.AnyIn(directory)) break;
    if (kernel_.expires_names && !co_await Expire(directory, std::move(names))) timed_out = true;
    const auto left = [&] { return LeftInTicks(cached_.Until(directory)); };
    while (!expiry_works_ && left() > Duration()) co_await WaitFor(1ms + left());
  }
  // Without barriers, every name that another mount changes would get a placeholder.
  if (timed_out && HasBarriers()) fs_.rename_sources().Unexpired(directory, cached_.NamesIn(directory));
  cached_.Expired(directory);
  expiring_.erase(directory);
  notifier_.changed().WakeAll();
}

// Expires one cached name. If the kernel can't do that quickly and reliably, expires all names of the directory
// instead.
Task<void> KernelCaches::ExpireName(InodeId directory, std::string name) {
  if (expiry_works_ && !expiring_.contains(directory)) {
    co_await answered_.Await(directory);
    std::vector<std::string> names(1, name);
    const Notifications calls = {notifier_.ExpireNames(fs_.NodesOf(directory), std::move(names))};
    co_await notifier_.Await(calls, kNamesLocked);
    if (AreDone(calls) && !answered_.AnyIn(directory)) co_return;
  }
  co_await ExpireNames(directory);
}

// Returns false if the directory has stayed locked until the names timed out.
Task<bool> KernelCaches::Expire(InodeId directory, std::vector<std::string> names) {
  while (!names.empty()) {
    const size_t count = std::min(names.size(), kNamesAtOnce);
    std::vector<std::string> some(std::make_move_iterator(names.end() - static_cast<ptrdiff_t>(count)),
                                  std::make_move_iterator(names.end()));
    names.resize(names.size() - count);
    const Notifications calls = {notifier_.ExpireNames(fs_.NodesOf(directory), std::move(some))};
    co_await notifier_.Await(calls, kNamesLocked);
    if (AreDone(calls)) continue;
    // The expiry of the names is blocked on the directory's lock. Invalidate the directory's attributes, so that the
    // kernel must fetch them before it resolves a path through the directory. If the metaserver is unreachable, that
    // fetch blocks or fails, so no stale name is used.
    DropAttributes(directory);
    while (!AreDone(calls) && TimeLeft(directory) > Duration())
      co_await notifier_.Await(calls, 1ms + TimeLeft(directory));
    if (!AreDone(calls)) co_return false;
  }
  co_return true;
}

Duration KernelCaches::TimeLeft(InodeId directory) const { return LeftInTicks(cached_.Until(directory)); }

}  // namespace shoal::fuse

// The part of KernelCaches that lends names to the kernel, and takes them back (docs/internals/kernel.md).
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include <algorithm>
#include <cerrno>
#include <ctime>

#include "common/base/log.h"
#include "fuse/fs/convert.h"
#include "fuse/fs/kernel_caches.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {

// Another mount waits this long at most: where names can't expire, at each recall; else only after a collision.
constexpr NameTimeouts kWithoutExpiry{100ms, 1s}, kWithExpiry{100ms, 2s};
constexpr Duration kOlderTimeout = 15s;  // of release 0.5.0 and earlier, where the kernel has an epoch
constexpr size_t kNamesAtOnce = 1000;    // expire in a few milliseconds

// The kernel counts timeouts in ticks, which its coarse clock shows. It rounds up, and a name is good in its last tick.
Duration LeftInTicks(SteadyTime until) {
  timespec now{}, tick{};
  clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
  clock_getres(CLOCK_MONOTONIC_COARSE, &tick);
  return until.time_since_epoch() + Duration(2 * ToNanoseconds(tick) - ToNanoseconds(now));
}

// Gives the directory's inode if it lacks the name.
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
  if (kernel_.has_epoch) inherited_until_ = now + kOlderTimeout;
}

// Linux 6.19 to 7.1 offer expiry, but skip missing names and those that are being looked up: from its commit
// c9ba789dad15 to the revert that begins with c12bbaf7c2d1.
Task<bool> KernelCaches::ProbeExpiry(std::string directory, bool is_kernel_root) {
  if (!names_ || !kernel_.expires_names) {
    // Until its first look at the root, the kernel takes uid 0 for the owner, and refuses the real one a chmod.
    co_await OnThread([&] { LookUpMissing(directory, "."); });
    co_return true;
  }
  const std::string name = fs_.sizes().MissingName();  // the cluster may not let this user look into the directory
  InodeId inode;
  co_await OnThread([&] { inode = LookUpMissing(directory, name); });
  if (!inode) co_return false;
  const Notifications calls = {notifier_.ExpireNames({is_kernel_root ? 1 : fs_.NodeOf(inode)}, {name})};
  co_await notifier_.Await(calls, fs_.options().timeout);
  expiry_works_ = AreDone(calls) && calls.front()->known;
  notifier_.changed().WakeAll();
  if (!expiry_works_) LogInfo("names are cached only briefly, as the kernel has not expired a missing one");
  else co_await ExpireInherited();
  co_return true;
}

Duration KernelCaches::MayCache(InodeId directory, const std::string& name, uint32_t thread, bool listed) {
  // Thread 0 can't be seen. But a listing holds the directory's lock until it is taken in, and expiry waits for that.
  if (!names_ || (thread == 0 && !(listed && expiry_works_))) return {};
  const SteadyTime now = std::chrono::steady_clock::now();
  NameTimeouts timeouts = expiry_works_ ? kWithExpiry : kWithoutExpiry;
  timeouts = {std::min(timeouts.first, longest_name_), std::min(timeouts.again, longest_name_)};
  const Duration timeout = cached_.Add(directory, name, now, timeouts);
  if (timeout > Duration() && thread != 0) answered_.Add(thread, directory, timeout);
  return timeout;
}

void KernelCaches::Removed(InodeId directory, const std::string& name, uint32_t thread) {
  if (thread == 0 || !cached_.Remove(directory, name)) return;  // 0: it can't be seen whether it has run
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

Task<void> KernelCaches::ExpireNames(InodeId directory) {
  while (!expiring_.insert(directory).second) co_await notifier_.changed().Wait();
  while (true) {
    co_await answered_.Await(directory);
    std::vector<std::string> names = cached_.Take(directory, std::chrono::steady_clock::now());
    // Until then, a rename may take one along meanwhile, or somebody remove one and not run.
    if (names.empty() && !answered_.AnyIn(directory)) break;
    if (kernel_.expires_names) co_await Expire(directory, std::move(names));
    const auto left = [&] { return LeftInTicks(cached_.Until(directory)); };
    while (!expiry_works_ && left() > Duration()) co_await WaitFor(1ms + left());
  }
  cached_.Expired(directory);
  expiring_.erase(directory);
  notifier_.changed().WakeAll();
}

// Where that is not quick and sure, all names of the directory go.
Task<void> KernelCaches::ExpireName(InodeId directory, std::string name) {
  if (expiry_works_ && !IsExpiring(directory)) {
    co_await answered_.Await(directory);
    std::vector<std::string> names(1, name);
    const Notifications calls = {notifier_.ExpireNames(fs_.NodesOf(directory), std::move(names))};
    co_await notifier_.Await(calls, kNamesLocked);
    if (AreDone(calls) && !answered_.AnyIn(directory)) co_return;
  }
  co_await ExpireNames(directory);
}

Task<void> KernelCaches::Expire(InodeId directory, std::vector<std::string> names) {
  while (!names.empty()) {
    const size_t count = std::min(names.size(), kNamesAtOnce);
    std::vector<std::string> some(std::make_move_iterator(names.end() - static_cast<ptrdiff_t>(count)),
                                  std::make_move_iterator(names.end()));
    names.resize(names.size() - count);
    const Notifications calls = {notifier_.ExpireNames(fs_.NodesOf(directory), std::move(some))};
    co_await notifier_.Await(calls, kNamesLocked);
    if (AreDone(calls)) continue;
    DropAttributes(directory);  // a mount that is cut off then lets no path through it
    while (!AreDone(calls) && TimeLeft(directory) > Duration())
      co_await notifier_.Await(calls, 1ms + TimeLeft(directory));
    if (!AreDone(calls)) co_return;  // all have timed out
  }
}

Duration KernelCaches::TimeLeft(InodeId directory) const {
  return LeftInTicks(std::max(cached_.Until(directory), inherited_until_));
}

Task<void> KernelCaches::OutwaitNames(InodeId directory) {
  co_await answered_.Await(directory);
  const SteadyTime until = std::max(cached_.Until(directory), inherited_until_);  // later names are true
  while (LeftInTicks(until) > Duration()) co_await fs_.loop().Sleep(1ms + LeftInTicks(until));
}

// Otherwise a collision would have to wait out the longest timeout that any release gives.
Task<void> KernelCaches::ExpireInherited() {
  if (inherited_until_ <= std::chrono::steady_clock::now()) co_return;
  const std::vector<InodeId> directories = cached_.Directories();
  for (const InodeId directory : directories) {
    co_await ExpireNames(directory);
    if (!IsExpiring(directory)) cached_.Unshare(directory);
  }
  inherited_until_ = {};
}

}  // namespace shoal::fuse

#include "fuse/fs/working_dirs.h"

#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <set>

#include "fuse/fs/call.h"
#include "fuse/fs/mount_fs.h"
#include "fuse/mounting/mount_table.h"
#include "fuse/proc/files.h"

namespace shoal::fuse {
namespace {

// Checks of the working directories are limited by a token bucket: a burst of a hundred, then five a second.
constexpr Duration kCheckEvery = 200ms, kCheckBurst = 100 * kCheckEvery, kLeastPause = 1ms;
constexpr Duration kListWithin = 30s;  // the time limit for finding the working directories of all processes
constexpr Duration kFirstLaterCheck = 250ms, kLastLaterCheck = 2s;

void LookUpFrom(const std::string& directory, const std::string& path) {
  const Descriptor from(open(directory.c_str(), O_PATH | O_CLOEXEC));
  const open_how how{.flags = O_PATH | O_CLOEXEC, .mode = 0, .resolve = RESOLVE_NO_XDEV | RESOLVE_NO_SYMLINKS};
  // `serial` is passed as an extra, unused argument, to make each call look different. The mount reads system call
  // arguments from /proc (PathWalks), and would mistake a call with identical ones for a retry of the previous call.
  static std::atomic<long> serial;
  const Descriptor found(static_cast<int>(syscall(__NR_openat2, from.get(), path.c_str(), &how, sizeof how, ++serial)));
}

std::vector<WorkingDirs::Use> UsesOf(const std::string& device) {
  std::vector<WorkingDirs::Use> uses;
  std::set<std::pair<uint64_t, uint32_t>> seen;  // (directory inode, uid) pairs already in `uses`
  for (const std::string& process : Processes()) {
    const std::string link = process + "/cwd";
    struct statx st {};
    if (statx(AT_FDCWD, link.c_str(), AT_STATX_DONT_SYNC, STATX_INO, &st) != 0) continue;
    if (DeviceOf(st) != device) continue;
    std::optional<client::Cred> user = ReadCredOf(ParsePid(process));
    if (user && seen.emplace(st.stx_ino, user->uid).second)
      uses.push_back({link, InodeId(st.stx_ino), std::move(*user)});
  }
  return uses;
}

}  // namespace

WorkingDirs::WorkingDirs(MountFs& fs) : fs_(fs), walk_(fs.engine()), wake_(fs.loop()), tasks_(fs.loop()) {}

// Checks the processes' working directories at once, and again later, because the first check can miss a move in two
// ways. A chdir(2) may have walked through the recalled directory and not have finished yet. And the kernel refuses to
// move a dentry while another thread holds its parent's lock (__d_unalias in Linux's fs/dcache.c).
void WorkingDirs::Recalled() {
  recalled_ = true;
  if (idle_) wake_.WakeAll();
  CheckLater();
}

void WorkingDirs::CheckLater() {
  later_checks_ = 2;
  if (!stopping_ && tasks_.size() == 0) tasks_.Spawn(Run());
}

void WorkingDirs::Stop() {
  stopping_ = true;
  wake_.WakeAll();
}

Task<void> WorkingDirs::Join() { co_await tasks_.Join(); }

Task<void> WorkingDirs::Run() {
  while (!stopping_ && (recalled_ || later_checks_ > 0)) {
    idle_ = !recalled_;
    if (idle_) co_await Pause(--later_checks_ > 0 ? kFirstLaterCheck : kLastLaterCheck);
    idle_ = recalled_ = false;
    if (stopping_) break;
    const std::vector<Use> uses = co_await fs_.processes().Ask(
        std::vector<Use>(), [device = fs_.device()] { return UsesOf(device); }, kListWithin);
    for (const Use& use : uses) co_await Follow(use);
    const SteadyTime now = std::chrono::steady_clock::now();
    next_check_ = std::max(next_check_, now - kCheckBurst) + kCheckEvery;
    co_await Pause(std::max<Duration>(next_check_ - now, kLeastPause));
  }
}

Task<void> WorkingDirs::Pause(Duration length) {
  const auto timer = fs_.loop().RunAfter(length, [this] { wake_.WakeAll(); });
  if (!stopping_) co_await wake_.Wait();
}

Task<size_t> WorkingDirs::FirstInPlace(std::vector<uint64_t> line) {
  size_t first = line.size() - 1;
  for (; first > 0; --first) {
    const InodeId parent = fs_.InodeOf(line[first]);
    const std::string name = fs_.caches().moves().NameOf(line[first - 1]);
    const client::Cred user = walk_.user();
    static_cast<void>(co_await fs_.engine().GetAttr(user, parent));  // called only to get a lease on `parent`
    const NameLease lease(fs_, parent);
    const Result<client::Attr> found = co_await walk_.Lookup(parent, name);
    if (!found || found->inode != fs_.InodeOf(line[first - 1])) break;
    // Without the lease on `parent`, the mount would not hear of a later rename there, so schedule another check.
    recalled_ |= !lease.Holds() && fs_.IsLive(parent);
  }
  co_return first;
}

Task<Result<std::string>> WorkingDirs::NameIn(InodeId parent, InodeId directory) {
  if (fs_.IsLive(parent) && !fs_.IsLive(directory)) co_return std::string(client::kSnapshotListName);
  // Try the directory's old name before listing the parent: most moves keep the name, and a lookup needs no read
  // permission on the parent.
  if (const uint64_t node = fs_.NodeOf(directory); fs_.caches().moves().Find(node)) {
    std::string name = fs_.caches().moves().NameOf(node);
    const Result<client::Attr> found = co_await walk_.Lookup(parent, name);
    if (found && found->inode == directory) co_return name;
  }
  for (uint64_t cookie = 0;;) {
    CO_TRY_ASSIGN(const client::DirPage page, co_await walk_.List(parent, cookie));
    const auto entry = std::ranges::find(page.entries, directory, &client::DirEntry::inode);
    if (entry != page.entries.end()) co_return entry->name;
    if (page.end || page.entries.empty()) co_return Fail(ErrorCode::kNotFound);
    cookie = page.entries.back().cookie;
  }
}

Task<void> WorkingDirs::Follow(Use use) {
  walk_.Begin(use.user);
  const std::vector<uint64_t> line = fs_.caches().moves().LineOf(fs_.NodeOf(use.directory));
  const size_t first = co_await FirstInPlace(line);
  if (first == 0) co_return;
  // Build the relative path from the directory's old place to its new one: ".." up to a common ancestor that has not
  // moved, then down by the current names. Looking up that path makes the kernel move its dentries.
  std::string path;
  InodeId at = use.directory;
  while (path.size() < PATH_MAX && !stopping_) {
    const auto common = std::find(line.begin() + static_cast<ptrdiff_t>(first), line.end(), fs_.NodeOf(at));
    if (common != line.end()) {
      for (auto up = line.begin(); up != common; ++up) path.insert(0, "../");
      co_await fs_.caches().OnThread([&] { walk_.Run([&] { LookUpFrom(use.link, path); }); });
      co_return;
    }
    const Result<client::Attr> parent = co_await walk_.Lookup(at, "..");
    if (!parent) co_return;
    const Result<std::string> name = co_await NameIn(parent->inode, at);
    if (!name) co_return;
    path.insert(0, *name + "/");
    at = parent->inode;
  }
}

}  // namespace shoal::fuse

#include "fuse/mounting/mount_table.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <climits>
#include <cstdlib>
#include <cstring>
#include <filesystem>

#include "common/daemon/child.h"
#include "fuse/base/channel.h"
#include "fuse/base/control.h"
#include "fuse/mounting/mount_api.h"
#include "fuse/proc/files.h"

namespace shoal::fuse {
namespace {

// Runs fusermount3; its words on standard error become the error.
Status RunFusermount(const std::string& mountpoint, bool lazy) {
  const std::vector<std::string> command = {"fusermount3", lazy ? "-uz" : "-u", "--", mountpoint};
  const Result<std::string> ran = RunChild(command, Duration::max(), "fusermount3");
  if (ran) return {};
  const Error& error = ran.error();
  if (error.code != ErrorCode::kInternal) return Fail(error.code, error.message + " (install the package fuse3)");
  // Its exit status is 1 whatever has failed; its message ends with the C library's text of the errno.
  const bool busy = error.message.ends_with(std::strerror(EBUSY));
  return Fail(busy ? ErrorCode::kBusy : ErrorCode::kNotPermitted, error.message);
}

}  // namespace

Result<MountEntry> FindShoalMount(const std::string& path) {
  TRY_ASSIGN(std::string mountpoint, AbsolutePath(path));
  std::optional<MountEntry> mount = FindMount(mountpoint);
  if (!mount) return Fail(ErrorCode::kNotFound, mountpoint + " is not a mount point");
  if (!mount->is_shoal()) {
    return Fail(ErrorCode::kNotFound, mountpoint + " is a mount of " + mount->type + ", not of Shoal");
  }
  return *mount;
}

std::string DeviceOf(const struct statx& file) {
  return std::to_string(file.stx_dev_major) + ":" + std::to_string(file.stx_dev_minor);
}

dev_t ParseDevice(const std::string& device) {
  unsigned high = 0, low = 0;
  const char* const end = device.data() + device.size();
  const char* const colon = std::from_chars(device.data(), end, high).ptr;
  if (colon != end) std::from_chars(colon + 1, end, low);
  return makedev(high, low);
}

// See fuse_bdi_init() in Linux's fs/fuse/inode.c.
std::string BdiPath(const std::string& device) {
  return "/sys/class/bdi/" + device + (major(ParseDevice(device)) == 0 ? "" : "-fuseblk");
}

// The file system's entry there goes with its last mount (generic_shutdown_super() in Linux's fs/super.c).
FileSystemWatch::FileSystemWatch(const std::string& device)
    : path_(BdiPath(device)), entry_(open(path_.c_str(), O_PATH | O_CLOEXEC)) {}

bool FileSystemWatch::IsMounted() const {
  struct stat held {
  }, now{};
  return fstat(entry_.get(), &held) == 0 && stat(path_.c_str(), &now) == 0 && held.st_ino == now.st_ino;
}

bool IsDeadMount(const std::string& path) {
  struct statx st;  // not from the kernel's cache, which outlives the mount's process
  return statx(AT_FDCWD, path.c_str(), AT_STATX_FORCE_SYNC, STATX_TYPE, &st) != 0 &&
         (errno == ENOTCONN || errno == ECONNABORTED);
}

Result<std::string> AbsolutePath(const std::string& path) {
  std::string trimmed = path;
  while (trimmed.size() > 1 && trimmed.ends_with('/')) trimmed.pop_back();
  size_t slash = trimmed.rfind('/');
  std::string parent = slash == trimmed.npos ? "." : slash == 0 ? "/" : trimmed.substr(0, slash);
  std::string last = slash == trimmed.npos ? trimmed : trimmed.substr(slash + 1);
  if (last.empty() || last == "." || last == "..") parent = trimmed, last.clear();
  char* real = realpath(parent.c_str(), nullptr);
  if (!real) return Fail(ErrnoError(errno, parent));
  std::string result(real);
  std::free(real);
  if (last.empty()) return result;
  if (!result.ends_with('/')) result += '/';
  result += last;
  char link[PATH_MAX];
  ssize_t n = readlink(result.c_str(), link, sizeof link);
  if (n > 0) {
    real = realpath(result.c_str(), nullptr);
    if (real) result = real;
    std::free(real);
  }
  return result;
}

Status TakeMountAway(const std::string& mountpoint, bool lazy) {
  if (geteuid() != 0) return RunFusermount(mountpoint, lazy);
  if (umount2(mountpoint.c_str(), UMOUNT_NOFOLLOW | (lazy ? MNT_DETACH : 0)) == 0) return {};
  int error = errno;
  return Fail(error == EBUSY ? ErrorCode::kBusy : ErrorFromErrno(error), mountpoint + ": " + std::strerror(error));
}

Descriptor OpenConnectionFile(const std::string& device, const std::string& which, int access) {
  constexpr int kMinorBits = 20;  // the directory has the kernel's own encoding of the number (include/linux/kdev_t.h)
  const dev_t number = ParseDevice(device);
  const std::string name = std::to_string(major(number) << kMinorBits | minor(number)) + "/" + which;
  Descriptor file(open(("/sys/fs/fuse/connections/" + name).c_str(), access | O_CLOEXEC));
  if (file) return file;
  const Descriptor context(fsopen("fusectl", FSOPEN_CLOEXEC));
  if (!context || fsconfig(context.get(), FSCONFIG_CMD_CREATE, nullptr, nullptr, 0) != 0) return file;
  const Descriptor connections(fsmount(context.get(), FSMOUNT_CLOEXEC, 0));  // attached nowhere
  return Descriptor(openat(connections.get(), name.c_str(), access | O_CLOEXEC));
}

Descriptor OpenAbortFile(const std::string& device) { return OpenConnectionFile(device, "abort", O_WRONLY); }

void AbortConnection(const std::string& device, const std::string& mountpoint, int descriptor) {
  const Descriptor file = OpenAbortFile(device);
  const std::optional<MountEntry> mount = FindMount(mountpoint);
  pollfd connection{descriptor, 0, 0};
  const bool stands = poll(&connection, 1, 0) == 0;  // then what was found above is its own
  const bool aborted = stands && file && write(file.get(), "1", 1) == 1;
  if (!stands || aborted || geteuid() != 0 || !mount || mount->device != device) return;
  umount2(mountpoint.c_str(), UMOUNT_NOFOLLOW | MNT_FORCE);  // /sys/fs/fuse/connections is not mounted everywhere
}

void AbortIfKilled(const MountEntry& mount) {
  if (Channel::Connect(KeeperAddress(mount.device))) return;
  if (MountWatch(mount.device).killed()) AbortConnection(mount.device, mount.mountpoint);
}

namespace {

// The parents of this process, the nearest first.
std::vector<int> Ancestors() {
  std::vector<int> pids;
  for (int pid = getppid(); pid > 1 && pids.size() < 64;) {
    pids.push_back(pid);
    std::string stat = ReadProc(static_cast<uint32_t>(pid), "stat");  // "PID (NAME) STATE PPID ..."
    size_t paren = stat.rfind(')');
    if (paren == stat.npos || paren + 4 >= stat.size()) break;
    pid = std::atoi(stat.c_str() + paren + 4);
  }
  return pids;
}

}  // namespace

std::vector<MountUser> UsersOfMount(const MountEntry& mount) {
  namespace fs = std::filesystem;
  std::vector<MountUser> users;
  std::error_code ignore;
  std::string prefix = mount.mountpoint + "/";
  auto inside = [&](const fs::path& link) {
    std::string target = fs::read_symlink(link, ignore).string();
    return target == mount.mountpoint || target.starts_with(prefix);
  };
  for (const fs::path process : Processes()) {
    const int pid = static_cast<int>(ParsePid(process));
    if (pid == getpid()) continue;
    bool directory = inside(process / "cwd");
    bool more = inside(process / "root") || inside(process / "exe");
    for (const auto& file : fs::directory_iterator(process / "fd", ignore)) more = more || inside(file.path());
    if (!directory && !more) continue;
    std::string name = ReadProc(static_cast<uint32_t>(pid), "comm");
    if (name.ends_with('\n')) name.pop_back();
    users.push_back({pid, std::move(name), !more});
  }
  return users;
}

std::string Describe(const std::vector<MountUser>& users) {
  std::string text, shell;
  std::vector<int> ancestors = Ancestors();
  for (const MountUser& user : users) {
    std::string one = user.name + " (" + std::to_string(user.pid) + ")";
    text += (text.empty() ? "" : ", ") + one;
    bool ours = std::find(ancestors.begin(), ancestors.end(), user.pid) != ancestors.end();
    if (ours && user.only_directory) shell += (shell.empty() ? "" : " and ") + one;
  }
  if (shell.empty()) return text;
  return text + "; this command was started from " + shell + ", whose working directory is inside: cd out of it";
}

}  // namespace shoal::fuse

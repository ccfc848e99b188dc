#include "fuse/mounting/attach.h"

#include <fcntl.h>
#include <linux/openat2.h>
#include <poll.h>
#include <sched.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>

#include <cerrno>
#include <filesystem>
#include <thread>

#include "common/base/fault_point.h"
#include "fuse/mounting/mount_api.h"
#include "fuse/mounting/mount_table.h"

namespace shoal::fuse {
namespace {

constexpr size_t kMaxSource = 255;  // longest source that fsconfig(2) accepts; it is only for display

unsigned AttributesOf(const MountOptions& options) {
  unsigned attributes = 0;
  if (options.read_only) attributes |= MOUNT_ATTR_RDONLY;
  if (!options.suid) attributes |= MOUNT_ATTR_NOSUID;
  if (!options.dev) attributes |= MOUNT_ATTR_NODEV;
  if (options.noexec) attributes |= MOUNT_ATTR_NOEXEC;
  if (options.noatime) attributes |= MOUNT_ATTR_NOATIME;
  if (options.nosymfollow) attributes |= MOUNT_ATTR_NOSYMFOLLOW;
  return attributes;
}

// Returns the mount(2) flags for `options`.
unsigned long MountFlagsOf(const MountOptions& options) {
  return (options.read_only ? MS_RDONLY : 0) | (options.suid ? 0 : MS_NOSUID) | (options.dev ? 0 : MS_NODEV) |
         (options.noexec ? MS_NOEXEC : 0) | (options.noatime ? MS_NOATIME : MS_RELATIME);
}

bool IsDirectory(const Descriptor& descriptor) {
  struct statx st {};
  return statx(descriptor.get(), "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_TYPE, &st) == 0 && S_ISDIR(st.stx_mode);
}

// Opens the inode `node` by file handle, with O_PATH. `mount` may be any mount of the file system (fuse_fh_to_dentry()
// in Linux's fs/fuse/inode.c).
Descriptor OpenByHandle(const Descriptor& mount, uint64_t node, uint32_t generation) {
  constexpr uint32_t kFuseHandle = 0x81;
  const uint32_t handle[] = {3 * sizeof(uint32_t), kFuseHandle, static_cast<uint32_t>(node >> 32),
                             static_cast<uint32_t>(node), generation};
  const Descriptor any(openat(mount.get(), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  return Descriptor(static_cast<int>(syscall(SYS_open_by_handle_at, any.get(), handle, O_PATH | O_CLOEXEC)));
}

// Opens the file system's root, or the hidden subdirectory that is mounted in its place (kTopName). It opens by file
// handle instead of by path in two cases:
// - `mount` is a clone (`is_copy`), which may show only a subtree, with no path to the root.
// - The hidden directory is mounted already. A lookup might invalidate it, detaching everything mounted inside.
Descriptor OpenRoot(const Descriptor& mount, Place place, bool is_copy) {
  if (place == Place::kBelowRoot && is_copy) return OpenByHandle(mount, 1, 0);
  if (place == Place::kBelowUsedTop) {
    if (Descriptor top = OpenByHandle(mount, kTopNode, 1); top || is_copy || errno == EPERM) return top;
  }
  return Descriptor(openat(mount.get(), place == Place::kBelowRoot ? "." : kTopName, O_PATH | O_DIRECTORY | O_CLOEXEC));
}

Result<Descriptor> CopyPart(const Descriptor& mount, Place place, bool is_copy, const MountOptions& options) {
  Descriptor top = OpenRoot(mount, place, is_copy);
  if (!top) return Fail(ErrnoError(errno, "the root of the file system"));
  if (place != Place::kTop && !options.subdir.empty()) {
    open_how how{};
    how.flags = O_PATH | O_DIRECTORY | O_CLOEXEC;
    how.resolve = RESOLVE_IN_ROOT | RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV;
    Descriptor below(static_cast<int>(syscall(__NR_openat2, top.get(), options.subdir.c_str(), &how, sizeof how)));
    if (!below) return Fail(ErrnoError(errno, "the directory " + options.subdir + " of the file system"));
    top = std::move(below);
  }
  Descriptor part(open_tree(top.get(), "", AT_EMPTY_PATH | OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC));
  if (!part) return Fail(ErrnoError(errno, "open_tree"));
  return part;
}

// Before Linux 6.15, a subtree of a mount can be cloned only if that mount is attached in the caller's namespace
// (__do_loopback() in fs/namespace.c). So this attaches `whole` where nobody sees it: in a new mount namespace that
// ends with the calling thread.
Status PlaceUnseen(const Descriptor& whole, bool is_copy, const MountOptions& options) {
  const char* place = options.mountpoint.c_str();
  if (unshare(CLONE_NEWNS) != 0 || mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0)
    return Fail(ErrnoError(errno, "a mount namespace of its own"));
  if (move_mount(whole.get(), "", AT_FDCWD, place, MOVE_MOUNT_F_EMPTY_PATH) != 0)
    return Fail(ErrnoError(errno, options.mountpoint));
  // A copied mount inherits the flags and the propagation peers of its original, so make it private and set its flags.
  if (is_copy && (mount(nullptr, place, nullptr, MS_PRIVATE, nullptr) != 0 ||
                  mount(nullptr, place, nullptr, MS_REMOUNT | MS_BIND | MountFlagsOf(options), nullptr) != 0))
    return Fail(ErrnoError(errno, "the flags of " + options.mountpoint));
  return {};
}

Result<Descriptor> PartOf(const Descriptor& whole, Place place, bool is_copy, const MountOptions& options) {
  Result<Descriptor> part;
  if (!is_copy) part = CopyPart(whole, place, is_copy, options);
  if (!is_copy && (part || part.error().code != ErrorCode::kInvalidArgument)) return part;
  std::thread([&] {
    const Status placed = PlaceUnseen(whole, is_copy, options);
    part = placed ? CopyPart(whole, place, is_copy, options) : Fail(placed.error());
  }).join();
  return part;
}

using Settings = std::vector<std::pair<std::string, std::string>>;

Result<Descriptor> MountNew(const char* type, const Settings& settings, unsigned attributes) {
  const Descriptor context(fsopen(type, FSOPEN_CLOEXEC));
  if (!context) return Fail(ErrnoError(errno, "fsopen"));
  for (const auto& [key, value] : settings) {
    const bool flag = value.empty();
    if (fsconfig(context.get(), flag ? FSCONFIG_SET_FLAG : FSCONFIG_SET_STRING, key.c_str(),
                 flag ? nullptr : value.c_str(), 0) != 0)
      return Fail(ErrnoError(errno, "mounting with " + key));
  }
  if (fsconfig(context.get(), FSCONFIG_CMD_CREATE, nullptr, nullptr, 0) != 0)
    return Fail(ErrnoError(errno, "the file system"));
  Descriptor mount(fsmount(context.get(), FSMOUNT_CLOEXEC, attributes));
  if (!mount) return Fail(ErrnoError(errno, "fsmount"));
  return mount;
}

Settings WithConnection(int fuse, Settings settings) {
  settings.insert(settings.end(), {{"fd", std::to_string(fuse)}, {"user_id", "0"}, {"group_id", "0"}});
  return settings;
}

// The source of a mount on a block device is a path to that device. It should name the cluster, and systemd should not
// tie the mount to a device in /dev. So this gives the calling thread a working directory of its own, in which `source`
// is such a path, and returns the path.
Result<std::string> NameDevice(dev_t device, const std::string& source) {
  TRY_ASSIGN(const Descriptor scratch, MountNew("tmpfs", {}, 0));
  if (unshare(CLONE_FS) != 0 || fchdir(scratch.get()) != 0) return Fail(ErrnoError(errno, "a working directory"));
  for (const std::string& path : {BlockSource(source), std::string("none")}) {
    std::error_code ignore;
    std::filesystem::create_directories(std::filesystem::path(path).parent_path(), ignore);
    if (mknod(path.c_str(), S_IFBLK | 0600, device) == 0) return path;
  }
  return Fail(ErrnoError(errno, "a node for the loop device"));
}

Result<Descriptor> MountOnDevice(int fuse, dev_t device, const std::string& source, Settings settings,
                                 unsigned attributes) {
  TRY_ASSIGN(const std::string path, NameDevice(device, source));
  settings.insert(settings.end(), {{"source", path}, {"blksize", std::to_string(sysconf(_SC_PAGESIZE))}});
  TRY_ASSIGN(Descriptor mount, MountNew("fuseblk", WithConnection(fuse, std::move(settings)), attributes));
  // Once the file system has ended, the device may be another's.
  if (pollfd connection{fuse, 0, 0}; poll(&connection, 1, 0) != 0) return Fail(ErrorCode::kIo, "the mount has ended");
  return mount;
}

}  // namespace

Result<Descriptor> MountFuse(int fuse, Settings settings, unsigned attributes) {
  return MountNew("fuse", WithConnection(fuse, std::move(settings)), attributes);
}

Result<Descriptor> MakeMount(int fuse, const std::string& device, const MountOptions& options) {
  const std::string source = SourceText(options).substr(0, kMaxSource);
  Settings settings = {{"subtype", "shoal"}, {"rootmode", "40000"}, {"default_permissions", ""}};
  if (options.allow_other.value_or(true)) settings.emplace_back("allow_other", "");
  if (const dev_t number = ParseDevice(device); major(number) != 0) {
    Result<Descriptor> mount;
    std::thread([&] { mount = MountOnDevice(fuse, number, source, settings, AttributesOf(options)); }).join();
    return mount;
  }
  settings.emplace_back("source", source);
  return MountFuse(fuse, std::move(settings), AttributesOf(options));
}

bool NeedsCopy(int fuse, const std::string& device, const MountOptions& options) {
  if (LEFT_OUT("mount:second")) return true;
  if (major(ParseDevice(device)) != 0) return false;
  const Result<Descriptor> second = MakeMount(fuse, device, options);
  return !second && second.error().code == ErrorCode::kInvalidArgument;
}

Descriptor CopyMountOf(const std::string& device) {
  for (const MountEntry& mount : MountsOf(device)) {
    Descriptor copy(open_tree(AT_FDCWD, mount.mountpoint.c_str(), OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC));
    // Check the device: another mount may cover the mount point.
    if (DeviceOf(copy).value_or("") == device) return copy;
  }
  return Descriptor();
}

Result<std::string> DeviceOf(const Descriptor& mount) {
  struct statx st;
  if (statx(mount.get(), "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &st) != 0) return Fail(ErrnoError(errno, "statx"));
  return DeviceOf(st);
}

Status MoveMount(const Descriptor& mount, const std::string& mountpoint) {
  if (move_mount(mount.get(), "", AT_FDCWD, mountpoint.c_str(), MOVE_MOUNT_F_EMPTY_PATH) == 0) return {};
  return Fail(ErrnoError(errno, "mount point " + mountpoint));
}

Status Attach(Attachment attachment, const MountOptions& options) {
  const bool is_copy = IsDirectory(attachment.descriptor);
  Result<Descriptor> mount =
      is_copy ? std::move(attachment.descriptor) : MakeMount(attachment.descriptor.get(), attachment.device, options);
  // Close /dev/fuse first. While this process has it open, the calls below would hang if the FUSE server process died.
  attachment.descriptor = Descriptor();
  const bool is_whole = !is_copy && attachment.place == Place::kBelowRoot && options.subdir.empty();
  if (mount && !is_whole) mount = PartOf(*mount, attachment.place, is_copy, options);
  if (!mount) return Fail(std::move(mount).error());
  return MoveMount(*mount, options.mountpoint);
}

}  // namespace shoal::fuse

#include "fuse/attach.h"

#include <fcntl.h>
#include <linux/openat2.h>
#include <sched.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include <cerrno>
#include <thread>

#include "fuse/mount_api.h"

namespace shoal::fuse {
namespace {

constexpr size_t kMaxSource = 255;  // fsconfig(2) takes no more; it is only shown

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

// Before Linux 6.15 a part of a mount can be mounted only where that mount has a place (__do_loopback() in
// fs/namespace.c). So it gets one where nobody sees it: in a mount namespace that ends with the calling thread.
Result<Descriptor> PartInOwnNamespace(const Descriptor& whole, const MountOptions& options) {
  if (unshare(CLONE_NEWNS) != 0 || mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0)
    return Fail(ErrnoError(errno, "a mount namespace of its own"));
  if (move_mount(whole.get(), "", AT_FDCWD, options.mountpoint.c_str(), MOVE_MOUNT_F_EMPTY_PATH) != 0)
    return Fail(ErrnoError(errno, options.mountpoint));
  open_how how{};
  how.flags = O_PATH | O_DIRECTORY | O_CLOEXEC;
  how.resolve = RESOLVE_IN_ROOT | RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV;
  const Descriptor directory(
      static_cast<int>(syscall(__NR_openat2, whole.get(), options.subdir.c_str(), &how, sizeof how)));
  if (!directory) return Fail(ErrnoError(errno, "the directory " + options.subdir + " of the file system"));
  Descriptor part(open_tree(directory.get(), "", AT_EMPTY_PATH | OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC));
  if (!part) return Fail(ErrnoError(errno, "open_tree"));
  return part;
}

Result<Descriptor> PartOf(const Descriptor& whole, const MountOptions& options) {
  Result<Descriptor> part;
  std::thread([&] { part = PartInOwnNamespace(whole, options); }).join();
  return part;
}

}  // namespace

Result<Descriptor> MakeMount(int fuse, const MountOptions& options) {
  const Descriptor context(fsopen("fuse", FSOPEN_CLOEXEC));
  if (!context) return Fail(ErrnoError(errno, "fsopen"));
  const std::string source = SourceText(options).substr(0, kMaxSource), number = std::to_string(fuse);
  const std::pair<const char*, const char*> settings[] = {
      {"source", source.c_str()}, {"subtype", "shoal"}, {"fd", number.c_str()},          {"rootmode", "40000"},
      {"user_id", "0"},           {"group_id", "0"},    {"default_permissions", nullptr}};
  for (auto [key, value] : settings) {
    if (fsconfig(context.get(), value ? FSCONFIG_SET_STRING : FSCONFIG_SET_FLAG, key, value, 0) != 0)
      return Fail(ErrnoError(errno, std::string("mounting with ") + key));
  }
  if (options.allow_other.value_or(true) &&
      fsconfig(context.get(), FSCONFIG_SET_FLAG, "allow_other", nullptr, 0) != 0) {
    return Fail(ErrnoError(errno, "mounting with allow_other"));
  }
  if (fsconfig(context.get(), FSCONFIG_CMD_CREATE, nullptr, nullptr, 0) != 0)
    return Fail(ErrnoError(errno, "the file system"));
  Descriptor mount(fsmount(context.get(), FSMOUNT_CLOEXEC, AttributesOf(options)));
  if (!mount) return Fail(ErrnoError(errno, "fsmount"));
  return mount;
}

Result<std::string> DeviceOf(const Descriptor& mount) {
  struct statx st;
  if (statx(mount.get(), "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &st) != 0) return Fail(ErrnoError(errno, "statx"));
  return std::to_string(st.stx_dev_major) + ":" + std::to_string(st.stx_dev_minor);
}

Status Attach(Descriptor fuse, const MountOptions& options) {
  Result<Descriptor> mount = MakeMount(fuse.get(), options);
  fuse = Descriptor();  // as long as it is open here, the end of the process that serves it wakes nobody
  if (mount && !options.subdir.empty()) mount = PartOf(*mount, options);
  if (!mount) return Fail(std::move(mount).error());
  if (move_mount(mount->get(), "", AT_FDCWD, options.mountpoint.c_str(), MOVE_MOUNT_F_EMPTY_PATH) == 0) return {};
  return Fail(ErrnoError(errno, "mount point " + options.mountpoint));
}

}  // namespace shoal::fuse

#include "fuse/mounting/remount.h"

#include <fcntl.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <cerrno>

#include "common/os/descriptor.h"
#include "fuse/base/mount_options.h"
#include "fuse/mounting/mount_api.h"

namespace shoal::fuse {
namespace {

constexpr unsigned long kNoSymfollow = 256;  // MS_NOSYMFOLLOW (linux/mount.h, since Linux 5.10), not in glibc 2.36

struct Word {
  std::string_view name;
  unsigned long set, clear;
};

constexpr Word kWords[] = {{"ro", MS_RDONLY, 0},
                           {"rw", 0, MS_RDONLY},
                           {"nosuid", MS_NOSUID, 0},
                           {"suid", 0, MS_NOSUID},
                           {"allow_suid", 0, MS_NOSUID},
                           {"nodev", MS_NODEV, 0},
                           {"dev", 0, MS_NODEV},
                           {"allow_dev", 0, MS_NODEV},
                           {"noexec", MS_NOEXEC, 0},
                           {"exec", 0, MS_NOEXEC},
                           {"noatime", MS_NOATIME, MS_RELATIME},
                           {"atime", 0, MS_NOATIME},
                           {"relatime", MS_RELATIME, MS_NOATIME},
                           {"nodiratime", MS_NODIRATIME, 0},
                           {"diratime", 0, MS_NODIRATIME},
                           {"nosymfollow", kNoSymfollow, 0},
                           {"symfollow", 0, kNoSymfollow},
                           {"sync", MS_SYNCHRONOUS, 0},
                           {"async", 0, MS_SYNCHRONOUS}};

// Converts the ST_* flags of statvfs(3) to the MS_* flags of mount(2). Two of them have different values
// (include/linux/statfs.h).
unsigned long FlagsOf(const struct statvfs& st) {
  constexpr unsigned long kStRelatime = 4096, kStNoSymfollow = 8192;
  constexpr std::pair<unsigned long, unsigned long> kPairs[] = {
      {ST_RDONLY, MS_RDONLY},           {ST_NOSUID, MS_NOSUID},     {ST_NODEV, MS_NODEV},
      {ST_NOEXEC, MS_NOEXEC},           {ST_NOATIME, MS_NOATIME},   {ST_NODIRATIME, MS_NODIRATIME},
      {ST_SYNCHRONOUS, MS_SYNCHRONOUS}, {kStRelatime, MS_RELATIME}, {kStNoSymfollow, kNoSymfollow}};
  unsigned long flags = 0;
  for (auto [theirs, ours] : kPairs) {
    if (st.f_flag & theirs) flags |= ours;
  }
  return flags;
}

Status SetSuperblockFlag(const std::string& dir, const char* word) {
  const Descriptor whole(fspick(AT_FDCWD, dir.c_str(), FSPICK_CLOEXEC | FSPICK_NO_AUTOMOUNT));
  if (whole && fsconfig(whole.get(), FSCONFIG_SET_FLAG, word, nullptr, 0) == 0 &&
      fsconfig(whole.get(), FSCONFIG_CMD_RECONFIGURE, nullptr, nullptr, 0) == 0) {
    return {};
  }
  return Fail(ErrnoError(errno, "cannot remount " + dir + " with " + word));
}

// Changes the flags that belong to the superblock, and so to all mounts of the file system, where `now` differs from
// `wanted`.
Status RemountWhole(const std::string& dir, unsigned long now, unsigned long wanted) {
  // mount(2) with MS_RDONLY makes both the mount and the superblock read-only.
  if ((now & ~wanted) & MS_RDONLY) {
    TRY(SetSuperblockFlag(dir, "rw"));
  }
  if (!((now ^ wanted) & MS_SYNCHRONOUS)) return {};
  return SetSuperblockFlag(dir, wanted & MS_SYNCHRONOUS ? "sync" : "async");
}

}  // namespace

bool AsksForRemount(std::string_view words) {
  const std::vector<std::string_view> all = MountWords(words);
  return std::ranges::find(all, "remount") != all.end();
}

unsigned long RemountFlags(unsigned long flags, std::string_view words) {
  for (std::string_view word : MountWords(words)) {
    for (const Word& known : kWords) {
      if (word == known.name) flags = (flags & ~known.clear) | known.set;
    }
  }
  return flags;
}

Status Remount(const std::string& dir, std::string_view words) {
  struct statvfs st;
  if (statvfs(dir.c_str(), &st) != 0) return Fail(ErrnoError(errno, dir));
  const unsigned long wanted = RemountFlags(FlagsOf(st), words);
  // MS_BIND: other mounts of the same file system keep their flags (mount(2), "Remounting an existing mount").
  if (mount(nullptr, dir.c_str(), nullptr, MS_REMOUNT | MS_BIND | wanted, nullptr) == 0) {
    return statvfs(dir.c_str(), &st) == 0 ? RemountWhole(dir, FlagsOf(st), wanted) : Status();
  }
  const int error = errno;
  if (error == EBUSY) return Fail(ErrorCode::kBusy, dir + " can't become read-only: files are open for writing there");
  if (error == EPERM) return Fail(ErrorCode::kNotPermitted, "only root can change the options of a mount");
  if (error == EINVAL) return Fail(ErrorCode::kInvalidArgument, dir + " is not a mount: there is nothing to remount");
  return Fail(ErrnoError(error, "cannot remount " + dir));
}

}  // namespace shoal::fuse

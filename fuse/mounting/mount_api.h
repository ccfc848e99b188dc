// Linux's calls for making mounts (fsopen(2)), which glibc declares only since 2.36.
#pragma once

#include <sys/mount.h>

#if !__GLIBC_PREREQ(2, 36)
#include <linux/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

#ifndef MOUNT_ATTR_NOSYMFOLLOW
#define MOUNT_ATTR_NOSYMFOLLOW 0x00200000
#endif

namespace shoal::fuse {

inline int fsopen(const char* type, unsigned flags) { return static_cast<int>(syscall(__NR_fsopen, type, flags)); }
inline int fsconfig(int context, unsigned command, const char* key, const void* value, int number) {
  return static_cast<int>(syscall(__NR_fsconfig, context, command, key, value, number));
}
inline int fsmount(int context, unsigned flags, unsigned attributes) {
  return static_cast<int>(syscall(__NR_fsmount, context, flags, attributes));
}
inline int fspick(int directory, const char* path, unsigned flags) {
  return static_cast<int>(syscall(__NR_fspick, directory, path, flags));
}
inline int open_tree(int directory, const char* path, unsigned flags) {
  return static_cast<int>(syscall(__NR_open_tree, directory, path, flags));
}
inline int move_mount(int from, const char* from_path, int to, const char* to_path, unsigned flags) {
  return static_cast<int>(syscall(__NR_move_mount, from, from_path, to, to_path, flags));
}

}  // namespace shoal::fuse
#endif

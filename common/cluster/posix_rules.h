// POSIX's rules for permissions and new inodes. The metaserver decides by them, and clients foresee its answers by
// them.
#pragma once

#include <sys/stat.h>
#include <unistd.h>

#include <cstdint>

#include "common/base/limits.h"

namespace shoal {

// Among the flags of an open: the kernel opens the file to execute it (its FMODE_EXEC), which needs the permission for
// that and not the one to read.
inline constexpr int kOpenToExecute = 0x20;
// Whether the mode is a regular file's, and lets anybody execute it.
constexpr bool IsExecutableFile(uint32_t mode) { return S_ISREG(mode) && (mode & (S_IXUSR | S_IXGRP | S_IXOTH)) != 0; }

// What the rules look at of an inode. A plain value.
struct Ownership {
  uint32_t mode = 0;
  uint32_t uid = 0;
  uint32_t gid = 0;
};

// Whether the mode gives `uid` all of `access` (R_OK | W_OK | X_OK); `in_group()` says whether that user is in the
// inode's group. The superuser may do everything, except execute a file without any execute bit.
template <typename InGroup>
bool ModeGrants(const Ownership& inode, uint32_t uid, uint32_t access, InGroup in_group) {
  if (uid == 0) return !(access & X_OK) || S_ISDIR(inode.mode) || (inode.mode & 0111);
  const uint32_t granted = uid == inode.uid ? inode.mode >> 6 : in_group() ? inode.mode >> 3 : inode.mode;
  return (granted & access) == access;
}

// Whether the sticky bit of a directory lets `uid` remove or rename what is in it.
inline bool StickyAllows(const Ownership& directory, const Ownership& victim, uint32_t uid) {
  return !(directory.mode & S_ISVTX) || uid == 0 || uid == directory.uid || uid == victim.uid;
}

// In a directory with the set-group-ID bit new inodes get its group, and new directories the bit, too.
inline void InheritGroup(const Ownership& directory, Ownership* made) {
  if (!(directory.mode & S_ISGID)) return;
  made->gid = directory.gid;
  if (S_ISDIR(made->mode)) made->mode |= S_ISGID;
}

// What a new inode depends on of its directory. A plain value.
struct ParentDirectory {
  Ownership ownership;
  uint32_t copies = 0;  // 0: it does not say
  bool is_root = false;
  bool has_default_acl = false;
};

// What an inode begins with; all its times are those of its creation. A plain value.
struct InitialInode {
  Ownership ownership;
  uint32_t nlink = 1;
  uint64_t size = 0;
  uint32_t copies = 0;
  uint64_t change = 1;
  bool inherits_acl = false;  // the directory's default ACL limits the mode then, in place of the umask
};

// `asked`: the type and permissions that were asked for, and the user and group of who asks. `may_set_group_id(gid)`
// says whether that user may have a program run as this group. `default_copies`: the file system's.
template <typename MaySetGroupId>
InitialInode NewInodeIn(const ParentDirectory& parent, const Ownership& asked, uint32_t umask, uint32_t default_copies,
                        MaySetGroupId may_set_group_id) {
  InitialInode inode{.ownership = asked};
  InheritGroup(parent.ownership, &inode.ownership);
  uint32_t& mode = inode.ownership.mode;
  const bool runs_as_group = !S_ISDIR(mode) && (mode & S_ISGID) && (mode & S_IXGRP);
  if (runs_as_group && !may_set_group_id(inode.ownership.gid)) mode &= ~S_ISGID;
  inode.inherits_acl = parent.has_default_acl && !S_ISLNK(mode);
  if (!inode.inherits_acl) mode &= ~(umask & 0777);
  if (S_ISREG(mode)) inode.copies = parent.copies ? parent.copies : default_copies;
  if (S_ISDIR(mode)) {
    inode.nlink = 2;
    inode.size = kBlockSize;
    if (!parent.is_root) inode.copies = parent.copies;
  }
  return inode;
}

// The set-ID bits that a file loses when its content or owner changes, as setattr_should_drop_sgid() in Linux's
// fs/attr.c has it. `in_group`: whoever changes it is in the file's group.
inline uint32_t SetIdsToClear(uint32_t mode, bool in_group) {
  return mode & ((mode & S_IXGRP) || !in_group ? S_ISUID | S_ISGID : S_ISUID);
}

}  // namespace shoal

// POSIX rules for permissions and new inodes. The metaserver enforces them, and clients use them to predict its
// answers.
#pragma once

#include <sys/stat.h>
#include <unistd.h>

#include <cstdint>

#include "common/base/limits.h"

namespace shoal {

// Open flag that the kernel sets when it opens a file to execute it (FMODE_EXEC). Such an open needs execute permission
// instead of read permission.
inline constexpr int kOpenToExecute = 0x20;
// Returns whether `mode` is that of a regular file with at least one execute bit.
constexpr bool IsExecutableFile(uint32_t mode) { return S_ISREG(mode) && (mode & (S_IXUSR | S_IXGRP | S_IXOTH)) != 0; }

// The attributes of an inode that permission checks use.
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

// Returns whether the directory's sticky bit, if set, lets `uid` remove or rename the entry `victim`.
inline bool StickyAllows(const Ownership& directory, const Ownership& victim, uint32_t uid) {
  return !(directory.mode & S_ISVTX) || uid == 0 || uid == directory.uid || uid == victim.uid;
}

// In a directory with the set-group-ID bit new inodes get its group, and new directories the bit, too.
inline void InheritGroup(const Ownership& directory, Ownership* made) {
  if (!(directory.mode & S_ISGID)) return;
  made->gid = directory.gid;
  if (S_ISDIR(made->mode)) made->mode |= S_ISGID;
}

// The properties of a directory that affect an inode created in it.
struct ParentDirectory {
  Ownership ownership;
  uint32_t copies = 0;  // number of replicas for new files; 0: use the file system's default
  bool is_root = false;
  bool has_default_acl = false;
};

// The initial attributes of a new inode. Its timestamps, not listed here, are all the creation time.
struct InitialInode {
  Ownership ownership;
  uint32_t nlink = 1;
  uint64_t size = 0;
  uint32_t copies = 0;
  uint64_t change = 1;
  bool inherits_acl = false;  // if true, the directory's default ACL limits the mode instead of the umask
};

// Returns the initial attributes of an inode created in `parent`. `asked` has the requested type and permissions, and
// the creator's user and group. `may_set_group_id(gid)` says whether the creator may make a set-group-ID program for
// that group. `default_copies` is the file system's default number of replicas.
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

// Returns the set-ID bits that a file loses when its content or owner changes, following setattr_should_drop_sgid() in
// Linux's fs/attr.c. `in_group` says whether the user who makes the change is in the file's group.
inline uint32_t SetIdsToClear(uint32_t mode, bool in_group) {
  return mode & ((mode & S_IXGRP) || !in_group ? S_ISUID | S_ISGID : S_ISUID);
}

}  // namespace shoal

// Plain values that the client's engine takes and gives: credentials, attributes, directory entries, locks.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/ids.h"
#include "common/cluster/lock_range.h"

namespace shoal::client {

// What a mount knows of a process beside its user and groups: the fields of pb::Caller that have these names. A plain
// value.
struct Privileges {
  uint64_t capabilities = 0;
  std::vector<uint32_t> mapped_users, mapped_groups;
  bool unseen = false;
  bool operator==(const Privileges&) const = default;
};

// On whose behalf an operation is done; uid 0 passes every permission check. A plain value.
struct Cred {
  uint32_t uid = 0;
  uint32_t gid = 0;
  std::vector<uint32_t> groups;                  // supplementary
  std::shared_ptr<const Privileges> privileges;  // null: none
  uint32_t process = 0;                          // of a mount's caller, if it can be seen
  uint32_t thread = 0;                           // likewise
  bool overdraft = false;                        // see pb::Caller
  // The same user with the cluster's ids, which ACLs have; null: those are the same (KeyUser).
  std::shared_ptr<const Cred> in_cluster = nullptr;
  bool under_lock = false;  // the caller counts on its locks: after a loss, unlink and rename fail with kIo

  const Cred& InCluster() const { return in_cluster ? *in_cluster : *this; }
};

// The superuser counts as a member of every group.
bool IsMember(const Cred& cred, uint32_t gid);

struct XattrList;

// What stat(2) tells. Times are nanoseconds since 1970, sizes bytes. A plain value.
struct Attr {
  InodeId inode;
  uint32_t mode = 0;  // type and permission bits, as st_mode
  uint32_t nlink = 0;
  uint32_t uid = 0;
  uint32_t gid = 0;
  uint32_t copies = 0;  // wanted copies of its chunks
  uint64_t rdev = 0;
  uint64_t size = 0;
  uint64_t allocated_bytes = 0;  // st_blocks * 512
  int64_t atime_ns = 0;
  int64_t mtime_ns = 0;
  int64_t ctime_ns = 0;
  int64_t btime_ns = 0;
  uint64_t change = 0;          // raised by every change of the inode or its data
  uint64_t foreign_change = 0;  // a file's `change` after the last one that this client did not make; 0: not known
  bool no_xattrs = false;       // it has no extended attribute
  bool is_area = false;         // it has trash, a quota or snapshots of its own, or has had
  // Another client may have it open for writing, so only the metaserver can let a program start from it.
  bool written_elsewhere = false;
  // They may be cached: whoever changes them asks this client to forget them first.
  bool leased = false;
  std::shared_ptr<const XattrList> xattrs = nullptr;  // unless no_xattrs; null: not known. See xattrs.h
  bool operator==(const Attr&) const = default;
};

// The unlisted name under which a directory shows its snapshots, unless it has an entry of that name.
inline constexpr std::string_view kSnapshotListName = ".snapshots";

// An inode as the metaserver knows it. A plain value.
struct SnapshotInode {
  static constexpr uint64_t kList = UINT64_MAX;  // as `snapshot`: the `.snapshots` of the live directory

  uint64_t snapshot = 0;  // 0: the live one
  InodeId inode;
};

// Whether the mode alone gives all of `access` (R_OK | W_OK | X_OK).
bool ModeAllows(const Attr& attr, const Cred& cred, uint32_t access);
// Whether it is certain that the metaserver would give all of it, by the mode, the ACL and the flags. False: it would
// refuse, or only it can tell; so false is a reason to ask it, never to refuse.
bool MayAccess(const Attr& attr, const Cred& cred, uint32_t access);

// How a write is meant. A plain value.
struct WriteHow {
  bool kill_suid_sgid = false;  // the writer lacks CAP_FSETID
  bool mapped = false;  // the kernel writes out a mapping's pages: taken under the lease that they were read under
  std::optional<bool> append;  // at the end, whatever the offset; not given: if the handle was opened with O_APPEND
  // Who has asked, and whether he still waits for the answer: looked at whenever the write has had to wait. He must
  // live until its end.
  struct Asker {
    const void* who = nullptr;
    bool (*waits)(const void* who) = nullptr;  // null: always
  };
  Asker asker = {};
  // Write only if the file has this size. Fail with kWouldBlock if it has another, or had when it was last known.
  std::optional<uint64_t> if_size = {};
  std::optional<uint64_t> if_version = {};  // the same for InodeState::data_version
};

// What SetAttr shall change; what is not set stays. A plain value.
struct AttrChange {
  std::optional<uint32_t> mode;  // permission bits
  std::optional<uint32_t> uid;
  std::optional<uint32_t> gid;
  std::optional<uint64_t> size;
  std::optional<int64_t> atime_ns;
  std::optional<int64_t> mtime_ns;
  bool atime_now = false;
  bool mtime_now = false;
  bool kill_suid_sgid = false;  // truncation by one without CAP_FSETID
};

// One name of a directory. A plain value.
struct DirEntry {
  std::string name;
  uint64_t cookie = 0;  // where to go on after this entry; for ever the same for it
  InodeId inode;
  uint32_t type = 0;  // S_IFMT bits
  Attr attr;          // only when asked for (else its inode is none)
};

// Part of a directory. "." (cookie 1) and ".." (cookie 2) are not among the entries. A plain value.
struct DirPage {
  std::vector<DirEntry> entries;
  bool end = false;  // nothing follows
  InodeId parent;    // what ".." is
};

// What statfs(2) tells, at the root's number of copies. A plain value.
struct FsStat {
  uint64_t capacity_bytes = 0;
  uint64_t free_bytes = 0;
  uint64_t inodes = 0;
  uint64_t free_inodes = 0;
  uint32_t copies = 0;
  std::optional<uint64_t> used_bytes;  // of a quota; the cluster may have less free than that leaves
};

using shoal::LockRange;

}  // namespace shoal::client

// What a process may ask the mount about a file or directory it has open: ioctl(2) numbers and their structures.
// Stable: the command line of one version may ask the mount of another.
#pragma once

#include <sys/ioctl.h>

#include <cstdint>

namespace shoal::fuse {

// To which cluster and inode a file belongs, and how to reach that cluster. Plain memory, filled by the mount; strings
// end with NUL.
struct MountInfo {
  static constexpr uint32_t kMagic = 0x53686f6c;  // "Shol"
  uint32_t magic;
  uint32_t version;         // of this structure: 1
  uint64_t inode;           // of the open file
  uint64_t root_inode;      // of the mount's root
  uint32_t pid;             // of the mount's process
  uint32_t protocol_minor;  // of the kernel's FUSE protocol, as negotiated
  char cluster_uuid[64];
  char meta[2048];      // HOST:PORT[,HOST:PORT...]
  char subdir[2048];    // directory of the file system that is mounted ("": its root)
  char key_file[2048];  // of the cluster key
  char config[2048];    // the mount's client configuration, or ""
  // Below `.snapshots`, `inode` has a meaning only in this mount. These are a client::SnapshotInode.
  uint64_t snapshot;
  uint64_t origin_inode;
  // The roots in /proc/PID/mountinfo begin with so many components that are none of the cluster
  // (fuse/mounting/attach.h).
  uint32_t levels_above;
  char reserved[1004];
};

// One step of `shoal cache` on a file that is open for reading; a directory serves only for kDropAll and to ask.
// client/disk_cache/request.h explains the fields. EOPNOTSUPP: the mount has no cache. Plain memory.
struct CacheCall {
  enum Action : uint64_t { kShow, kVerify, kWarm, kDrop, kDropAll };
  // Filled by the caller.
  uint64_t action;
  uint64_t offset;
  int64_t began_ns;
  // Filled by the mount.
  uint64_t end, file_size, cached, fetched;
  uint64_t cache_size, cache_used;
  char directory[1024];
  char trouble[1024];
  char reserved[64];
};

// A key with the caller's rights, for one directory of a mount. Plain memory; strings end with NUL.
struct LentKey {
  int32_t directory;  // filled by the caller: its descriptor, for which O_PATH is enough
  char key[8192];     // the text of a key file; empty: refused
  char refusal[512];
};

inline constexpr unsigned long kIoctlMountInfo = _IOR('S', 0xa1, MountInfo);
// Writes out all that this mount has gathered; then everything that the cluster has acknowledged to anyone is made
// durable.
inline constexpr unsigned long kIoctlSyncAll = _IO('S', 0xa2);
// Only writes out. ETIMEDOUT after ten seconds, or after two in which nothing was stored. Write errors are left for
// fsync and close.
inline constexpr unsigned long kIoctlFlushAll = _IO('S', 0xa3);
inline constexpr unsigned long kIoctlCache = _IOWR('S', 0xa8, CacheCall);
inline constexpr unsigned long kIoctlLendKey = _IOWR('S', 0xa9, LentKey);

}  // namespace shoal::fuse

// The engine's values in the kernel's clothes, and back. For the folder's own sources only.
#pragma once

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "client/base/attr.h"
#include "common/base/event_loop.h"
#include "fuse/base/fuse_api.h"

namespace shoal::fuse {

class MountFs;

inline constexpr uint32_t kIoBlock = 64 << 10;  // st_blksize: what stdio and cp take at once
inline constexpr uint32_t kStatFsBlock = 4096;  // the unit of statfs(2)'s counts

timespec ToTimespec(int64_t ns);
int64_t ToNanoseconds(const timespec& time);
int64_t WallNanoseconds();  // now, as precise as the kernel's tick
struct stat ToStat(const client::Attr& attr);
// The answer to FUSE_STATX (linux/fuse.h from 7.39 on: fuse_statx_out). A plain value.
struct StatxAnswer {
  uint64_t valid_seconds;
  uint32_t valid_nanoseconds;
  uint32_t flags;
  uint64_t spare[2];
  struct statx stat;
};
StatxAnswer ToStatx(const client::Attr& attr, double valid_seconds);
// `named`: for so long the name may be cached.
fuse_entry_param ToEntry(const MountFs& fs, const client::Attr& attr, Duration named);
double NameSeconds(Duration named, double wanted);
// How long the kernel may cache what is under a lease: less than what is left of this client's session when it is told,
// so that a mount that hangs does not show old things for longer than others wait for it.
double CacheSeconds(double wanted);
double AttrSeconds(const MountFs& fs, const client::Attr& attr);
struct statvfs ToStatVfs(const client::FsStat& stat);
// A range of fcntl(2) with l_whence SEEK_SET, as FUSE gives it.
client::LockRange ToLockRange(const struct flock& lock);
struct flock FromLockRange(const client::LockRange& range);
// What SETATTR asks for; `to_set` as libfuse's FUSE_SET_ATTR_*.
client::AttrChange ToAttrChange(const struct stat& attr, int to_set, bool kill_suid_sgid);

}  // namespace shoal::fuse

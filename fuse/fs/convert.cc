#include "fuse/fs/convert.h"

#include <sys/sysmacros.h>

#include <algorithm>
#include <ctime>

#include "common/base/limits.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {

timespec ToTimespec(int64_t ns) {
  constexpr int64_t kSecond = 1'000'000'000;
  int64_t seconds = ns / kSecond;
  int64_t rest = ns % kSecond;
  if (rest < 0) {  // before 1970
    rest += kSecond;
    --seconds;
  }
  return {static_cast<time_t>(seconds), static_cast<long>(rest)};
}

int64_t ToNanoseconds(const timespec& time) {
  constexpr int64_t kMaxSeconds = INT64_MAX / 1'000'000'000 - 1;  // the years 1677 to 2262
  return std::clamp<int64_t>(time.tv_sec, -kMaxSeconds, kMaxSeconds) * 1'000'000'000 + time.tv_nsec;
}

int64_t WallNanoseconds() {
  timespec now;
  clock_gettime(CLOCK_REALTIME_COARSE, &now);
  return ToNanoseconds(now);
}

struct stat ToStat(const client::Attr& attr) {
  struct stat st {};
  st.st_ino = attr.inode.value;
  st.st_mode = attr.mode;
  st.st_nlink = attr.nlink;
  st.st_uid = attr.uid;
  st.st_gid = attr.gid;
  st.st_rdev = attr.rdev;
  st.st_size = static_cast<off_t>(attr.size);
  st.st_blksize = kIoBlock;
  st.st_blocks = static_cast<blkcnt_t>((attr.allocated_bytes + 511) / 512);
  st.st_atim = ToTimespec(attr.atime_ns);
  st.st_mtim = ToTimespec(attr.mtime_ns);
  st.st_ctim = ToTimespec(attr.ctime_ns);
  return st;
}

namespace {
statx_timestamp ToStatxTime(int64_t ns) {
  const timespec time = ToTimespec(ns);
  return {.tv_sec = time.tv_sec, .tv_nsec = static_cast<uint32_t>(time.tv_nsec)};
}
}  // namespace

StatxAnswer ToStatx(const client::Attr& attr, double valid_seconds) {
  // The kernel's fuse_statx is statx(2)'s struct in its order and size.
  static_assert(sizeof(struct statx) == 256);
  const struct stat st = ToStat(attr);
  StatxAnswer answer{};
  answer.valid_seconds = static_cast<uint64_t>(valid_seconds);
  answer.valid_nanoseconds = static_cast<uint32_t>((valid_seconds - static_cast<double>(answer.valid_seconds)) * 1e9);
  struct statx& out = answer.stat;
  out.stx_mask = STATX_BASIC_STATS | STATX_BTIME;
  out.stx_blksize = static_cast<uint32_t>(st.st_blksize);
  out.stx_nlink = static_cast<uint32_t>(st.st_nlink);
  out.stx_uid = st.st_uid;
  out.stx_gid = st.st_gid;
  out.stx_mode = static_cast<uint16_t>(st.st_mode);
  out.stx_ino = st.st_ino;
  out.stx_size = static_cast<uint64_t>(st.st_size);
  out.stx_blocks = static_cast<uint64_t>(st.st_blocks);
  out.stx_atime = ToStatxTime(attr.atime_ns);
  out.stx_btime = ToStatxTime(attr.btime_ns);
  out.stx_ctime = ToStatxTime(attr.ctime_ns);
  out.stx_mtime = ToStatxTime(attr.mtime_ns);
  out.stx_rdev_major = major(st.st_rdev);
  out.stx_rdev_minor = minor(st.st_rdev);
  return answer;
}

double CacheSeconds(double wanted) { return std::min(wanted, 15.0); }  // sessions are renewed each 10 of 30 s

double AttrSeconds(const MountFs& fs, const client::Attr& attr) {
  // A write of another user than root takes set-id bits away, but the kernel only forgets times and size after one
  // (FUSE_STATX_MODSIZE in its fs/fuse/file.c): execve(2) would still go by the old mode.
  const bool set_ids = S_ISREG(attr.mode) && (attr.mode & (S_ISUID | S_ISGID));
  const bool cached = attr.leased && !set_ids && !fs.nodes().Several(attr.inode) &&
                      !fs.caches().IsGuarded(attr.inode) && fs.files().MayCache(attr);
  return cached ? CacheSeconds(fs.options().attr_timeout_seconds) : 0;
}

double NameSeconds(Duration named, double wanted) {
  return std::min(std::chrono::duration<double>(named).count(), wanted);
}

fuse_entry_param ToEntry(const MountFs& fs, const client::Attr& attr, Duration named) {
  fuse_entry_param entry{};
  entry.ino = fs.NodeOf(attr.inode);
  entry.generation = fs.GenerationOf(attr.inode);
  entry.attr = ToStat(attr);
  entry.attr.st_ino = fs.ShownNumber(attr.inode);
  if (const int64_t* read = fs.engine().atimes().Find(attr.inode))
    entry.attr.st_atim = ToTimespec(std::max(attr.atime_ns, *read));
  entry.attr_timeout = AttrSeconds(fs, attr);
  entry.entry_timeout = NameSeconds(named, fs.options().entry_timeout_seconds);
  return entry;
}

struct statvfs ToStatVfs(const client::FsStat& stat) {
  struct statvfs st {};
  st.f_bsize = st.f_frsize = kStatFsBlock;
  st.f_blocks = stat.capacity_bytes / kStatFsBlock;
  st.f_bfree = st.f_bavail = stat.free_bytes / kStatFsBlock;
  if (stat.used_bytes)
    st.f_bfree = (stat.capacity_bytes - std::min(*stat.used_bytes, stat.capacity_bytes)) / kStatFsBlock;
  st.f_files = stat.inodes;
  st.f_ffree = st.f_favail = stat.free_inodes;
  st.f_namemax = kMaxName;
  return st;
}

client::LockRange ToLockRange(const struct flock& lock) {
  client::LockRange range;
  range.start = static_cast<uint64_t>(lock.l_start);
  range.end = lock.l_len ? range.start + static_cast<uint64_t>(lock.l_len) - 1 : client::LockRange::kEnd;
  range.exclusive = lock.l_type == F_WRLCK;
  range.pid = static_cast<uint32_t>(lock.l_pid);
  return range;
}

struct flock FromLockRange(const client::LockRange& range) {
  struct flock lock {};
  lock.l_type = range.exclusive ? F_WRLCK : F_RDLCK;
  lock.l_whence = SEEK_SET;
  lock.l_start = static_cast<off_t>(range.start);
  lock.l_len = range.end >= client::LockRange::kEnd ? 0 : static_cast<off_t>(range.end - range.start + 1);
  lock.l_pid = static_cast<pid_t>(range.pid);
  return lock;
}

client::AttrChange ToAttrChange(const struct stat& attr, int to_set, bool kill_suid_sgid) {
  client::AttrChange change;
  if (to_set & FUSE_SET_ATTR_MODE) change.mode = attr.st_mode & 07777;
  if (to_set & FUSE_SET_ATTR_UID) change.uid = attr.st_uid;
  if (to_set & FUSE_SET_ATTR_GID) change.gid = attr.st_gid;
  if (to_set & FUSE_SET_ATTR_SIZE) change.size = static_cast<uint64_t>(attr.st_size);
  if (to_set & FUSE_SET_ATTR_ATIME_NOW) change.atime_now = true;
  else if (to_set & FUSE_SET_ATTR_ATIME) change.atime_ns = ToNanoseconds(attr.st_atim);
  if (to_set & FUSE_SET_ATTR_MTIME_NOW) change.mtime_now = true;
  else if (to_set & FUSE_SET_ATTR_MTIME) change.mtime_ns = ToNanoseconds(attr.st_mtim);
  // The kernel asks for nothing where only the set-id bits are to go: chown(2) to nobody, and fallocate(2).
  change.kill_suid_sgid = kill_suid_sgid || to_set == 0;
  return change;
}

}  // namespace shoal::fuse

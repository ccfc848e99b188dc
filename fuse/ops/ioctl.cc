// FUSE handlers for ioctls: those that the `shoal` command sends to a mount (fuse/ioctl.h), and those of chattr(1) and
// lsattr(1).
#include "fuse/ioctl.h"

#include <linux/fs.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "client/disk_cache/request.h"
#include "common/cluster/file_flags.h"
#include "fuse/ops/key_loan.h"
#include "fuse/ops/ops.h"

namespace shoal::fuse {
namespace {

template <size_t N>
void Put(const std::string& text, char (&field)[N]) {
  std::strncpy(field, text.c_str(), N - 1);
}

std::string Addresses(const std::vector<Address>& addresses) {
  std::string text;
  for (const Address& address : addresses) {
    if (!text.empty()) text += ',';
    text += address.ToString();
  }
  return text;
}

void FillInfo(MountFs& fs, InodeId inode, MountInfo& info) {
  const MountOptions& options = fs.options();
  info.magic = MountInfo::kMagic;
  info.version = 1;
  info.inode = inode.value;
  const client::SnapshotInode origin = fs.engine().OriginOf(inode);
  info.snapshot = origin.snapshot;
  info.origin_inode = origin.inode.value;
  info.root_inode = fs.root().value;
  info.levels_above = fs.has_top() ? 1 : 0;
  info.pid = static_cast<uint32_t>(getpid());
  info.protocol_minor = fs.wire().kernel_minor;
  Put(fs.engine().cluster_uuid(), info.cluster_uuid);
  Put(Addresses(options.meta), info.meta);
  if (fs.root() != kRootInode) Put(options.subdir, info.subdir);
  Put(options.key_file, info.key_file);
  Put(options.config, info.config);
}

Op SyncAll(MountFs& fs, Call call) {
  call.Arm();
  Status status = co_await fs.engine().SyncAll(call.cred());
  if (status) call.Ioctl(nullptr, 0);
  else call.Fail(status.error());
}

Op FlushAll(MountFs& fs, Call call) {
  call.Arm();
  const auto timer = fs.loop().RunAfter(10s, [&call] { call.Error(ETIMEDOUT); });
  // Give up after only 2 s if the amount of dirty data has not changed. One stuck file must not delay every command
  // about other files by the full timeout.
  const auto stuck = fs.loop().RunAfter(2s, [&call, &fs, before = fs.engine().dirty_bytes()] {
    if (before > 0 && fs.engine().dirty_bytes() == before) call.Error(ETIMEDOUT);
  });
  const Status flushed = co_await fs.engine().FlushAll();
  if (flushed) call.Ioctl(nullptr, 0);
  else call.Fail(flushed.error());
}

Op LendKey(MountFs& fs, Call call, int directory) {
  call.Arm();
  const Result<std::string> key = co_await LendKeyTo(fs, call.cred(), directory);
  const auto answer = std::make_unique<LentKey>();
  if (key) Put(*key, answer->key);
  else Put(key.error().message, answer->refusal);
  call.Ioctl(answer.get(), sizeof *answer);
}

bool RunsMount(const client::Cred& cred) { return cred.uid == 0 || cred.uid == geteuid(); }

void AnswerCache(MountFs& fs, Call& call, CacheCall& answer, const client::CacheReport& report) {
  answer.end = report.end;
  answer.file_size = report.file_size;
  answer.cached = report.cached;
  answer.fetched = report.fetched;
  answer.cache_size = fs.options().cache_size;
  answer.cache_used = fs.engine().DiskCacheBytes();
  Put(fs.options().cache, answer.directory);
  Put(fs.engine().DiskCacheTrouble(), answer.trouble);
  call.Ioctl(&answer, sizeof answer);
}

template <typename Opened>
Op UseCache(MountFs& fs, Call call, Opened* file, CacheCall asked) {
  Using<Opened> use(fs, file);
  call.Arm();
  const client::CacheRequest request{static_cast<client::CacheRequest::Action>(asked.action), asked.offset,
                                     asked.began_ns, RunsMount(call.cred())};
  const Result<client::CacheReport> report = co_await fs.engine().UseDiskCache(*file->handle, request);
  if (report) AnswerCache(fs, call, asked, *report);
  else call.Fail(report.error());
}

// Handles the ioctl of `shoal cache`. A readable handle proves the caller's right to read the file. But only root or
// the mount's user may evict data, even of the caller's own file, since any user's copy of a file can share its chunks.
void HearCacheCall(MountFs& fs, Call call, uint64_t handle, bool is_directory, CacheCall asked) {
  if (fs.options().cache.empty()) return void(call.Error(EOPNOTSUPP));
  if (asked.action > CacheCall::kDropAll) return void(call.Error(EINVAL));
  if (asked.action >= CacheCall::kDrop && !RunsMount(call.cred())) return void(call.Error(EPERM));
  if (is_directory && asked.action != CacheCall::kDropAll) return AnswerCache(fs, call, asked, {});
  if (DirHandle* dir = is_directory ? fs.FindDir(handle) : nullptr; dir && dir->handle)
    return void(UseCache(fs, std::move(call), dir, asked));
  FileHandle* file = is_directory ? nullptr : fs.FindFile(handle);
  const int access = file ? file->handle->flags() & O_ACCMODE : O_WRONLY;
  if (access != O_RDONLY && access != O_RDWR) return void(call.Error(EBADF));
  UseCache(fs, std::move(call), file, asked);
}

// Answers a request for the file's chattr flags. The kernel has two forms (fs/fuse/ioctl.c): plain flags, or with
// `extended`, the struct fsxattr of XFS.
Op GetFlags(MountFs& fs, Call call, InodeId inode, bool extended) {
  call.Arm();
  Result<std::string> value = co_await fs.engine().GetXattr(call.cred(), inode, kFlagsXattr);
  if (!value) {
    call.Fail(value.error());
    co_return;
  }
  const uint32_t flags = ParseFlags(*value).value_or(0);
  fsxattr all{};
  all.fsx_xflags = (flags & FS_IMMUTABLE_FL ? FS_XFLAG_IMMUTABLE : 0) | (flags & FS_APPEND_FL ? FS_XFLAG_APPEND : 0);
  if (extended) call.Ioctl(&all, sizeof all);
  else call.Ioctl(&flags, sizeof flags);
}

Op SetFlags(MountFs& fs, Call call, InodeId inode, uint32_t flags) {
  call.Arm();
  const std::string value = FlagsValue(flags);
  Status status = co_await fs.engine().SetXattr(call.cred(), inode, kFlagsXattr, value, 0);
  fs.freshness().Changed(inode);
  fs.sync_hook().Changed();
  if (status) call.Ioctl(nullptr, 0);
  else call.Fail(status.error());
}

// Returns the chattr flags that an FS_IOC_SETFLAGS or FS_IOC_FSSETXATTR request sets. Returns nullopt if it is
// malformed or asks for something that Shoal does not support.
std::optional<uint32_t> FlagsIn(unsigned command, const void* data, size_t size) {
  if (command == FS_IOC_SETFLAGS) return ParseFlags({static_cast<const char*>(data), size});
  fsxattr all{};
  if (size != sizeof all) return std::nullopt;
  std::memcpy(&all, data, sizeof all);
  if (all.fsx_xflags & ~uint32_t{FS_XFLAG_IMMUTABLE | FS_XFLAG_APPEND}) return std::nullopt;
  if (all.fsx_extsize || all.fsx_projid || all.fsx_cowextsize) return std::nullopt;
  return (all.fsx_xflags & FS_XFLAG_IMMUTABLE ? FS_IMMUTABLE_FL : 0) |
         (all.fsx_xflags & FS_XFLAG_APPEND ? FS_APPEND_FL : 0);
}

}  // namespace

void IoctlHandler(fuse_req_t req, fuse_ino_t node, unsigned command, void*, fuse_file_info* opened, unsigned flags,
                  const void* data, size_t size, size_t out_size) {
  MountFs& fs = FsOf(req);
  Call call(fs, req);
  if (flags & FUSE_IOCTL_COMPAT) return void(call.Error(ENOTTY));
  if (command == static_cast<unsigned>(kIoctlSyncAll)) return void(SyncAll(fs, std::move(call)));
  if (command == static_cast<unsigned>(kIoctlFlushAll)) return void(FlushAll(fs, std::move(call)));
  if (command == static_cast<unsigned>(kIoctlMountInfo) && out_size >= sizeof(MountInfo)) {
    auto info = std::make_unique<MountInfo>();
    FillInfo(fs, fs.InodeOf(node), *info);
    call.Ioctl(info.get(), sizeof *info);
    return;
  }
  if (command == static_cast<unsigned>(kIoctlCache) && size == sizeof(CacheCall) && out_size == size) {
    CacheCall asked{};
    std::memcpy(&asked, data, offsetof(CacheCall, end));
    return HearCacheCall(fs, std::move(call), opened->fh, (flags & FUSE_IOCTL_DIR) != 0, asked);
  }
  if (command == static_cast<unsigned>(kIoctlLendKey) && size == sizeof(LentKey) && out_size == size) {
    int32_t directory = -1;
    std::memcpy(&directory, data, sizeof directory);
    return void(LendKey(fs, std::move(call), directory));
  }
  if (command == FS_IOC_GETFLAGS || command == FS_IOC_FSGETXATTR)
    return void(GetFlags(fs, std::move(call), fs.InodeOf(node), command == FS_IOC_FSGETXATTR));
  if (command == FS_IOC_SETFLAGS || command == FS_IOC_FSSETXATTR) {
    const std::optional<uint32_t> wanted = FlagsIn(command, data, size);
    if (!wanted) return void(call.Error(EOPNOTSUPP));
    return void(SetFlags(fs, std::move(call), fs.InodeOf(node), *wanted));
  }
  call.Error(ENOTTY);
}

}  // namespace shoal::fuse

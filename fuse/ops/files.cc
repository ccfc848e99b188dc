// Open files: open, create, read, write, flush, fsync, release.
#include <fcntl.h>
#include <linux/fuse.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "client/base/set_ids.h"
#include "client/state/inode_state.h"
#include "common/base/log.h"
#include "common/base/loop_pool.h"
#include "fuse/ops/ops.h"

namespace shoal::fuse {
namespace {

constexpr size_t kSharedFrom = 64 << 10;  // bytes of a write that waits in the buffer it came in

// What the kernel shall do with an open file's pages.
void SetCaching(MountFs& fs, FileHandle& file, fuse_file_info& info) {
  if (!file.direct) fs.caches().MayHavePages(file.inode());
  info.direct_io = file.direct;
  info.keep_cache = !file.direct;  // what others change was dropped before (KernelCaches)
}

Op Create(MountFs& fs, Call call, InodeId parent, std::string name, uint32_t mode, fuse_file_info info) {
  call.Arm();
  const NameLease lease(fs, parent);
  auto opened = co_await fs.engine().Create(call.cred(), parent, name, mode & 07777, info.flags, call.umask());
  fs.freshness().Changed(parent);
  // ESTALE: another mount has just made something there that the kernel opens by itself (a link, a pipe): it looks the
  // name up again.
  if (!opened) {
    if (opened.error().code == ErrorCode::kTooManySymlinks) call.Error(ESTALE);
    else call.Fail(opened.error());
    co_return;
  }
  fs.freshness().Changed(opened->attr.inode);
  FileHandle* file = fs.AddFile(info.fh, std::move(opened->handle), info.flags, opened->attr);
  if (!S_ISREG(opened->attr.mode)) {
    call.Error(ESTALE);
    fs.RemoveFile(file);
    co_return;
  }
  SetCaching(fs, *file, info);
  const bool named = (info.flags & O_TMPFILE) != O_TMPFILE;
  if (named) co_await fs.SyncNames(call.cred(), parent);
  if (!opened->created) co_await fs.sizes().Prepare(&opened->attr, call.thread(), KernelSizes::Use::kForced);
  if (!call.Create(opened->attr, named ? lease.MayBeCached(name, call.thread()) : Duration(), &info))
    fs.RemoveFile(file);
}

Op Open(MountFs& fs, Call call, InodeId inode, fuse_file_info info, bool kill_suid_sgid) {
  call.Arm();
  const uint64_t asked = fs.engine().LeaseClock();
  auto opened = co_await fs.engine().Open(call.cred(), inode, info.flags);
  if (info.flags & O_TRUNC) fs.freshness().Changed(inode);
  if (!opened) {
    call.Fail(opened.error());
    co_return;
  }
  FileHandle* file = fs.AddFile(info.fh, std::move(opened->handle), info.flags, opened->attr);
  if (!(info.flags & O_TRUNC)) fs.ends().Opened(inode, asked);
  if (kill_suid_sgid && (info.flags & O_TRUNC) && (opened->attr.mode & 06000)) {
    client::AttrChange change;
    change.kill_suid_sgid = true;
    auto attr = co_await fs.engine().SetAttr(call.cred(), inode, change, file->handle.get());
    if (!attr)
      LogWarning("inode {}: clearing set-id bits after O_TRUNC failed: {}", inode.value, ToString(attr.error()));
  }
  SetCaching(fs, *file, info);
  if (fs.caches().IsOutdated(inode)) co_await fs.caches().DropOutdated(inode);
  if (info.flags & O_TRUNC) {
    fs.sync_hook().Changed();
    co_await fs.sizes().Emptied(inode);
    fs.caches().GivesEnd(inode, call.thread());
  }
  if (!call.Open(&info)) fs.RemoveFile(file);
}

// Whether a read is for the page cache. A mapping has pages there whatever its handle. Only reads that bypass it name a
// lock owner (fuse_send_read in Linux's fs/fuse/file.c).
bool IsForPages(const FileHandle& file, const fuse_file_info& info) { return !file.direct || info.lock_owner == 0; }

Op Read(MountFs& fs, Call call, FileHandle* file, uint64_t offset, size_t size, bool for_pages) {
  Using<FileHandle> use(fs, file);
  call.Arm();
  if (for_pages) {
    fs.caches().MayHavePages(file->inode());
    fs.ends().FillsPages(file->inode());
  }
  auto data = co_await fs.engine().Read(*file->handle, offset, size);
  if (for_pages) fs.ends().GivesPages(file->inode(), file->leases);
  const client::InodeState& state = *file->handle->state();
  if (for_pages && data && !fs.sizes().IsSized(file->inode()))
    co_await fs.sizes().FillsPages(state.attr, offset + PayloadSize(*data));
  if (for_pages && data && PayloadSize(*data) < size) {
    if (fs.sizes().MayBeTooLong(file->inode(), state.size())) co_await fs.sizes().Lower(state.attr);
    fs.caches().GivesEnd(file->inode(), call.thread());
  }
  if (!data) call.Fail(data.error());
  else if (fs.engine().workers().Suits(size) && PayloadSize(*data) == size) call.DataByWorker(std::move(*data));
  else call.Data(*data);
}

bool Extends(const FileHandle& file, const client::WriteHow& how, uint64_t end) {
  return how.append == true || end > file.handle->state()->size();
}

// Whether the kernel has to be told to forget the pages that a write makes old. Linux 7.3 lets readers see the zeros
// behind the old end of a file before it drops that page by itself.
bool LeavesOldPages(MountFs& fs, const FileHandle& file, const client::WriteHow& how, bool extends) {
  if (!file.direct || how.mapped || !fs.caches().IsPaged(file.inode())) return false;
  return fs.caches().KeepsOverwritten(file.inode()) || (extends && fs.ends().MayHaveLastPage(file.inode()));
}

// Whether the kernel may have zeroed cached bytes on its way to this write.
bool LeavesZeroedPages(MountFs& fs, const FileHandle& file, const client::WriteHow& how) {
  return !file.direct && !how.mapped && fs.ends().MayBeZeroed(file.inode());
}

// Whether the write needs the care of MappedWrites.
bool MayMeetMapping(MountFs& fs, const FileHandle& file, const client::WriteHow& how) {
  if (!fs.caches().IsPaged(file.inode())) return false;
  return !fs.mapped().IsQuiet(file.inode()) || (file.direct && !how.mapped && fs.MayBeMapped(file.inode()));
}

// Whether a write must be on the disks when it is answered. The kernel sends an FSYNC of its own after the O_SYNC
// writes that go through its page cache.
bool IsSync(const MountFs& fs, const FileHandle& file, int flags) {
  return fs.options().sync || (file.direct && (flags & (O_SYNC | O_DSYNC)));
}

// The kernel thinks that the bytes are elsewhere: another mount has changed the file's size since it heard of one.
bool IsMisplaced(const client::WriteHow& how, uint64_t offset, uint64_t written) {
  return how.append == true && written != offset;
}

// What comes between an append at `written` and its answer, where the kernel thinks that it is at `offset`.
Task<void> PutRight(MountFs& fs, const FileHandle& file, uint64_t offset, uint64_t written, size_t size) {
  if (!file.direct) co_await fs.caches().DropMisplaced(file.inode(), offset, size);
  else if (fs.caches().IsPaged(file.inode())) co_await fs.caches().DropOverwritten(file.inode(), written, size);
  if (written > offset) fs.sizes().Extend(file.inode(), written + size);  // so that the next one is right
}

Op AnswerMisplaced(MountFs& fs, Call call, FileHandle* file, uint64_t offset, uint64_t written, size_t size) {
  Using<FileHandle> use(fs, file);
  call.Arm();
  co_await PutRight(fs, *file, offset, written, size);
  call.Written(size);
}

void NoteWritten(MountFs& fs, const Call& call, const FileHandle& file, uint64_t offset, uint64_t written,
                 size_t size) {
  fs.sizes().Reaches(file.inode(), offset + size);
  if (!file.direct || !fs.caches().IsPaged(file.inode())) return;
  fs.ends().WroteDirectly(file.inode(), call.thread(), written, size);
  if (written + size >= file.handle->state()->size()) fs.sizes().ReachesDirectly(file.inode(), written + size);
}

void FailWrite(Call& call, FileHandle& file, const Error& error) {
  file.failed_by = call.thread();
  call.Fail(error);
}

// Keeps the thread among those that write. Owner: the request's coroutine.
class Writing {
 public:
  Writing(FileHandle& file, uint32_t thread) : file_(file), thread_(thread) { file_.writing.push_back(thread); }
  ~Writing() { file_.writing.erase(std::ranges::find(file_.writing, thread_)); }
  Writing(const Writing&) = delete;
  Writing& operator=(const Writing&) = delete;

 private:
  FileHandle& file_;
  uint32_t thread_;
};

Op Write(MountFs& fs, Call call, FileHandle* file, uint64_t offset, Buffer data, client::WriteHow how, bool sync) {
  Using<FileHandle> use(fs, file);
  const Writing writing(*file, call.thread());
  call.Arm();
  how.asker = {&call, [](const void* who) {
                 return static_cast<const Call*>(who)->waiting();
               }};  // a killed one must not write later
  size_t size = data.size();
  const bool extends = Extends(*file, how, offset + size);
  if (!extends && !how.mapped && fs.sizes().IsLowering(file->inode())) co_await fs.sizes().AwaitLowered(file->inode());
  // Dirty pages of a mapping in this range must not be written back later, over these bytes.
  if (LeavesOldPages(fs, *file, how, extends) && fs.MayBeMapped(file->inode()))
    co_await fs.caches().DropOverwritten(file->inode(), offset, size);
  std::optional<MappedWrites::Bypass> bypass;
  const bool bypasses = file->direct && !how.mapped;
  if (bypasses && how.append != true) bypass.emplace(fs.mapped(), file->inode(), offset, size);
  Result<uint64_t> written = offset;
  if (how.mapped) {
    written = co_await fs.mapped().Write(*file->handle, offset, std::move(data), how);
  } else {
    co_await fs.mapped().AwaitEarlier(file->inode());
    if (bypasses) fs.ends().BeginDirect(file->inode(), size);
    written = co_await fs.engine().Write(*file->handle, offset, std::move(data), how);
    if (bypasses) fs.ends().EndDirect(file->inode(), size);
  }
  if (bypasses && written) bypass.emplace(fs.mapped(), file->inode(), *written, size);
  fs.freshness().Changed(file->inode());
  if (written) NoteWritten(fs, call, *file, offset, *written, size);
  if (written && !how.mapped && fs.sizes().MayZero(file->inode()))
    co_await fs.sizes().UndoZeroing(file->inode(), offset, size);
  if (LeavesZeroedPages(fs, *file, how))
    co_await fs.ends().DropZeroed(file->inode(), offset, size, written.has_value());
  if (!written) {
    FailWrite(call, *file, written.error());
    co_return;
  }
  if (IsMisplaced(how, offset, *written)) co_await PutRight(fs, *file, offset, *written, size);
  else if (LeavesOldPages(fs, *file, how, extends))
    co_await fs.ends().DropWritten(file->inode(), *written, size, *written + size >= file->handle->state()->size());
  else if (bypasses) co_await fs.mapped().Drop(file->inode(), *written, size);
  bypass.reset();
  if (sync) {
    Status status = co_await fs.engine().Fsync(*file->handle, true);
    if (!status) {
      FailWrite(call, *file, status.error());
      co_return;
    }
  }
  call.Written(size);
}

Op Flush(MountFs& fs, Call call, FileHandle* file, uint64_t owner) {
  Using<FileHandle> use(fs, file);
  call.Arm();
  CredPtr cred = call.cred_ptr();
  Status status = co_await fs.engine().Flush(*file->handle);
  if (fs.engine().HoldsLocks(file->inode(), owner, false)) {
    co_await UnlockAll(fs, cred, file, owner, false);
  }
  call.Answer(status);
}

Op Fsync(MountFs& fs, Call call, FileHandle* file, bool data_only) {
  Using<FileHandle> use(fs, file);
  call.Arm();
  Status status = co_await fs.engine().Fsync(*file->handle, data_only);
  call.Answer(status);
}

}  // namespace

void CreateHandler(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  fuse_file_info how = *info;
  if (fs.wire().tmpfile) how.flags |= O_TMPFILE;
  else if ((how.flags & O_EXCL) && FailIfResent(req, parent, name)) return;
  how.fh = fs.wire().unique;
  Create(fs, Call(fs, req), fs.InodeOf(parent), name, mode, how);
}

void OpenHandler(fuse_req_t req, fuse_ino_t node, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  info->fh = fs.wire().unique;
  Open(fs, Call(fs, req), fs.InodeOf(node), *info, fs.wire().KillSuidSgid());
}

void ReadHandler(fuse_req_t req, fuse_ino_t, size_t size, off_t offset, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  FileHandle* file = FileOf(req, info);
  NoteUser(*file, req);
  fs.NoteRead(*file);
  Read(fs, Call(fs, req), file, static_cast<uint64_t>(offset), size, IsForPages(*file, *info));
}

void WriteHandler(fuse_req_t req, fuse_ino_t, const char* data, size_t size, off_t offset, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  FileHandle* file = FileOf(req, info);
  const Wire& wire = fs.wire();
  // fcntl(2) may have changed O_APPEND since the open. What the kernel writes out of a mapping comes through any handle
  // that is open for writing, and has its place.
  const bool mapped = info->writepage;
  if (!mapped) NoteUser(*file, req);
  client::WriteHow how{
      .kill_suid_sgid = wire.KillSuidSgid(), .mapped = mapped, .append = (info->flags & O_APPEND) && !mapped};
  bool sync = IsSync(fs, *file, info->flags);
  if (wire.resent && how.append == true) {
    fs.caches().DoubtContent(fs.NodeOf(file->inode()));
    file->failed_by = static_cast<uint32_t>(fuse_req_ctx(req)->pid);
    return void(FailIfResent(req));
  }
  if (wire.resent && sync) file->handle->RepeatErrors();
  size_t at = static_cast<size_t>(reinterpret_cast<const uint8_t*>(data) - wire.buffer.data());
  Buffer piece = wire.buffer.Slice(at, size);
  Call call(fs, req);
  // Linux 5.10 asks for that only in direct writes.
  if (!(wire.answer_flags & FUSE_HANDLE_KILLPRIV_V2)) how.kill_suid_sgid = !mapped && !MayKeepSetIds(call.cred());
  if (!file->direct) fs.ends().FillsPages(file->inode());
  const bool extends = Extends(*file, how, static_cast<uint64_t>(offset) + size);
  if (!sync && !fs.sizes().IsLowering(file->inode()) && !LeavesOldPages(fs, *file, how, extends) &&
      !LeavesZeroedPages(fs, *file, how) && !MayMeetMapping(fs, *file, how) && !fs.sizes().MayZero(file->inode())) {
    if (auto written = fs.engine().TryWrite(*file->handle, static_cast<uint64_t>(offset), piece, how)) {
      fs.freshness().Changed(file->inode());
      if (!*written) return FailWrite(call, *file, written->error());
      const uint64_t at = **written;
      NoteWritten(fs, call, *file, static_cast<uint64_t>(offset), at, size);
      if (IsMisplaced(how, static_cast<uint64_t>(offset), at))
        AnswerMisplaced(fs, std::move(call), file, static_cast<uint64_t>(offset), at, size);
      else call.Written(size);
      return;
    }
  }
  // What waits must not keep a whole request buffer for a few bytes. The engine copies as little, too.
  if (size < kSharedFrom) piece = Buffer::CopyOf(piece.view());
  Write(fs, std::move(call), file, static_cast<uint64_t>(offset), std::move(piece), how, sync);
}

void FlushHandler(fuse_req_t req, fuse_ino_t, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  FileHandle* file = FileOf(req, info);
  Call call(fs, req);
  if (fs.wire().resent) file->handle->RepeatErrors();
  file->lock_owners.erase(info->lock_owner);
  if (!fs.engine().HoldsLocks(file->inode(), info->lock_owner, false) && fs.engine().CloseNow(*file->handle)) {
    call.Ok();
    return;
  }
  Flush(fs, std::move(call), file, info->lock_owner);
}

void FsyncHandler(fuse_req_t req, fuse_ino_t, int data_only, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  NoteUser(*FileOf(req, info), req);
  if (fs.wire().resent) FileOf(req, info)->handle->RepeatErrors();
  Fsync(fs, Call(fs, req), FileOf(req, info), data_only != 0);
}

void ReleaseHandler(fuse_req_t req, fuse_ino_t, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  FileHandle* file = FileOf(req, info);
  Call call(fs, req);
  if (!file) return void(call.Ok());
  uint64_t owner = 0;
  if (info->flock_release && fs.engine().HoldsLocks(file->inode(), info->lock_owner, true)) owner = info->lock_owner;
  bool locked = owner != 0 || !file->lock_owners.empty();
  fs.BeginRelease(*file, owner);
  call.Ok();
  if (locked) UnlockAndRemove(fs, file, owner);
  else fs.RemoveFile(file);
}

}  // namespace shoal::fuse

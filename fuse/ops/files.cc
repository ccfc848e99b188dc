// FUSE handlers for open files: open, create, read, write, flush, fsync, release.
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
#include "fuse/fs/file_change.h"
#include "fuse/fs/self_copies.h"
#include "fuse/ops/ops.h"

namespace shoal::fuse {
namespace {

// A write of at least this many bytes stays in its request buffer while it waits. Smaller ones are copied out.
constexpr size_t kSharedFrom = 64 << 10;

// Sets the flags in the answer to an open that tell the kernel whether to use and keep the file's cached pages.
void SetCaching(MountFs& fs, FileHandle& file, fuse_file_info& info) {
  if (!file.direct) fs.files().UsesPages(*file.kernel);
  info.direct_io = file.direct;
  info.keep_cache = !file.direct;  // safe, since other clients' changes invalidate the pages (KernelCaches)
}

// At an open, invalidates what the kernel would otherwise keep using: attributes that show no allocated blocks, if a
// mapping may have added some unnoticed, and the first page, if the access time is over a day old, because reads from
// the page cache never update that time.
Task<void> RenewCaches(MountFs& fs, FileHandle& file, const client::Attr& attr) {
  if (fs.files().MayHideStores(attr)) fs.caches().DropAttributes(attr.inode);
  // Pages that earlier readers have cached have no space reserved for a mapping's stores.
  const bool maps_first = (file.flags & O_ACCMODE) == O_RDWR && file.kernel->handles.read_write == 1;
  if (maps_first && fs.engine().IsShortOfSpace())
    co_await fs.pages().DropRange(*file.kernel, file.kernel->pages.cached);
  const bool counts = fs.keeps_atimes() && !(file.flags & O_NOATIME) && (file.flags & O_ACCMODE) != O_WRONLY;
  if (!counts || file.kernel->pages.cached.length() == 0 || !fs.IsLive(attr.inode)) co_return;
  if (fs.engine().atimes().IsDayOld(attr)) co_await fs.pages().DropRange(*file.kernel, {0, PageSize()});
}

// Fails the open and closes `file` if it belongs to a database that another mount is using. Returns false then.
Task<bool> Admit(MountFs& fs, Call& call, FileHandle* file) {
  const Status admitted = co_await fs.databases().Opened(*file, call.thread());
  if (admitted) co_return true;
  call.Fail(admitted.error());
  fs.RemoveFile(file);
  co_return false;
}

Op Create(MountFs& fs, Call call, uint64_t node, std::string name, uint32_t mode, fuse_file_info info) {
  call.Arm();
  const InodeId parent = fs.InodeOf(node);
  const NameLease lease(fs, parent);
  const KernelNames::Changing changing(fs.names(), parent);
  auto opened = co_await fs.engine().Create(call.cred(), parent, name, mode & 07777, info.flags, call.umask());
  fs.freshness().Changed(parent);
  // If another mount has just created a symbolic link or a non-regular file under this name, answer ESTALE, here and
  // below. The kernel then looks the name up again, and opens that by itself.
  if (!opened) {
    if (opened.error().code == ErrorCode::kTooManySymlinks) call.Error(ESTALE);
    else call.Fail(opened.error());
    co_return;
  }
  fs.freshness().Changed(opened->attr.inode);
  FileHandle* file = fs.AddFile(info.fh, std::move(opened->handle), info.flags);
  if (!S_ISREG(opened->attr.mode)) {
    call.Error(ESTALE);
    fs.RemoveFile(file);
    co_return;
  }
  SetCaching(fs, *file, info);
  file->kernel->directory = parent;
  const bool named = (info.flags & O_TMPFILE) != O_TMPFILE;
  if (named) fs.companions().Opened(*file, call.process());
  fs.databases().Named(parent, name, file->inode());
  if (!co_await Admit(fs, call, file)) co_return;
  if (named) co_await fs.SyncNames(call.cred(), parent);
  if (!opened->created) co_await fs.files().Prepare(&opened->attr, call.thread(), KernelFiles::Use::kForced);
  if (opened->created) file->kernel->appends.sized_since = fs.engine().LeaseClock();
  if (!call.Create(opened->attr, named ? lease.MayBeCached(name, opened->attr.inode, call.thread()) : Duration(),
                   &info))
    fs.RemoveFile(file);
  else if (named) fs.names().Told({node, std::move(name)}, &opened->attr);
}

Op Open(MountFs& fs, Call call, InodeId inode, fuse_file_info info, bool kill_suid_sgid) {
  call.Arm();
  if (info.flags & O_TRUNC) {
    const Status apart = co_await CheckNoSelfCopy(fs, inode, call.process());
    if (!apart) co_return void(call.Fail(apart.error()));
  }
  const uint64_t asked = fs.engine().LeaseClock();
  auto opened = co_await fs.engine().Open(call.cred(), inode, info.flags);
  if (info.flags & O_TRUNC) fs.freshness().Changed(inode);
  if (!opened) {
    call.Fail(opened.error());
    co_return;
  }
  FileHandle* file = fs.AddFile(info.fh, std::move(opened->handle), info.flags);
  if (const Status admitted = co_await fs.former_holders().AdmitHandle(*file); !admitted) {
    call.Fail(admitted.error());
    fs.RemoveFile(file);
    co_return;
  }
  // The answer to OPEN carries no size. So unless the lease has been held throughout, start updating the kernel's size
  // of the file in the background.
  if (!(info.flags & O_TRUNC) && !fs.engine().HeldSince(inode, asked)) fs.follower().Exposed(file->kernel);
  else fs.follower().Opened(file->kernel);
  if (kill_suid_sgid && (info.flags & O_TRUNC) && (opened->attr.mode & 06000)) {
    client::AttrChange change;
    change.kill_suid_sgid = true;
    auto attr = co_await fs.engine().SetAttr(call.cred(), inode, change, file->handle.get());
    if (!attr)
      LogWarning("inode {}: clearing set-id bits after O_TRUNC failed: {}", inode.value, ToString(attr.error()));
  }
  SetCaching(fs, *file, info);
  fs.companions().Opened(*file, call.process());
  if (!co_await Admit(fs, call, file)) co_return;
  if (fs.caches().IsOutdated(inode)) co_await fs.caches().DropOutdated(inode);
  if (!(info.flags & O_TRUNC)) co_await RenewCaches(fs, *file, opened->attr);
  if (info.flags & O_TRUNC) {
    fs.sync_hook().Changed();
    FileChange truncation(fs, *file, {.kind = Change::Kind::kTruncate});
    truncation.Done(0, 0);
    co_await truncation.Finish();
    file->kernel->MayShrink(0);
    if (file->kernel->in_flight.stores.empty()) fs.sizes().BoundsOf(*file->kernel, 0).most = 0;
    fs.caches().GivesEnd(inode, call.thread());
  }
  fs.appends().Opened(*file);
  if (!call.Open(&info)) fs.RemoveFile(file);
}

// Returns whether a read fills the page cache. Even a direct I/O handle gets such reads, for memory mappings. Only
// reads that bypass the cache name a lock owner (fuse_send_read in Linux's fs/fuse/file.c).
bool IsForPages(const FileHandle& file, const fuse_file_info& info) { return !file.direct || info.lock_owner == 0; }

Op Read(MountFs& fs, Call call, FileHandle* file, uint64_t offset, size_t size, bool for_pages, bool locks_pages) {
  Using<FileHandle> use(fs, file);
  call.Arm();
  KernelFile& cached = *file->kernel;
  if (for_pages) {
    fs.files().UsesPages(cached);
    cached.FillsPages({offset, offset + size});
    if ((file->flags & O_ACCMODE) == O_RDWR && !std::exchange(file->has_filled, true))
      co_await fs.mappings().BeforeFirstFill(*file, call.process());
  }
  std::list<KernelFile::PageRead>& reads = cached.in_flight.reads;
  auto listed = reads.end();
  if (locks_pages && cached.MayBeMapped())
    listed = reads.insert(listed, {{offset, offset + size}, [&call] { return call.waiting(); }});
  Status room;
  if (for_pages && (file->flags & O_ACCMODE) == O_RDWR && fs.engine().IsShortOfSpace())
    room = co_await fs.mappings().ReserveForStores(*file, call.process(), call.thread(), {offset, offset + size});
  Result<Payload> data;
  if (room) data = co_await fs.engine().Read(*file->handle, offset, size);
  else data = Fail(room.error());
  if (listed != reads.end()) reads.erase(listed);
  if (for_pages) fs.files().GivesPages(cached, file->leases);
  const client::InodeState& state = *file->handle->state();
  if (for_pages && data && !fs.files().IsSized(cached))
    co_await fs.files().PrepareRead(cached, state.attr, offset + PayloadSize(*data));
  if (for_pages && data && PayloadSize(*data) < size) {
    Status lowered;
    if (fs.sizes().MayBeTooLong(cached, state.size())) lowered = co_await fs.sizes().ExpectLowered(cached, state.attr);
    cached.MayShrink(offset + PayloadSize(*data));
    if (!lowered) data = Fail(lowered.error());
    fs.caches().GivesEnd(file->inode(), call.thread());
  }
  if (!data) call.Fail(data.error());
  else if (fs.engine().workers().Suits(size) && PayloadSize(*data) == size)
    co_await call.DataByWorker(std::move(*data));
  else call.Data(*data);
}

Change::Kind KindOfWrite(const FileHandle& file, bool mapped) {
  if (mapped) return Change::Kind::kWriteBack;
  return file.direct ? Change::Kind::kDirect : Change::Kind::kCached;
}

// Returns whether a write must be synced before it is answered. O_SYNC writes through the page cache need not be, since
// the kernel follows them with an FSYNC.
bool IsSync(const MountFs& fs, const FileHandle& file, int flags) {
  return fs.options().sync || (file.direct && (flags & (O_SYNC | O_DSYNC)));
}

bool AwaitsServers(const MountFs& fs, bool mapped) { return mapped && fs.options().flush_on_close == true; }

void FailWrite(Call& call, FileHandle& file, const Error& error) {
  file.failed_by = call.thread();
  call.Fail(error);
}

// Lists `thread` in FileHandle::writing while this object lives. Owner: the write request's coroutine.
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

Op Write(MountFs& fs, Call call, FileHandle* file, FileChange change, Piece piece, Buffer data, client::WriteHow how,
         bool sync) {
  Using<FileHandle> use(fs, file);
  const Writing writing(*file, call.thread());
  call.Arm();
  // Let the engine check that the caller is still waiting, so that a killed caller's write is not applied later.
  how.asker = {&call, [](const void* who) { return static_cast<const Call*>(who)->waiting(); }};
  const size_t size = data.size();
  if (const Status allowed = co_await fs.databases().BeforeWrite(*file); !allowed) {
    FailWrite(call, *file, allowed.error());
    co_return;
  }
  Result<uint64_t> written = 0;
  if (how.mapped) {
    co_await change.Begin();
    written = co_await change.Write(std::move(data), how);
  } else {
    written = co_await fs.appends().Write(*file, change, piece, std::move(data), how);
  }
  fs.freshness().Changed(file->inode());
  if (written) change.Done(*written, size);
  co_await change.Finish();
  if (written && AwaitsServers(fs, how.mapped)) co_await fs.mappings().AfterWriteBack(*file);
  Status status = written ? Status() : Status(Fail(written.error()));
  if (status && sync) status = co_await fs.engine().Fsync(*file->handle, true);
  if (status) call.Written(size);
  else FailWrite(call, *file, status.error());
}

// Finishes and answers a write that the engine has accepted or refused without waiting.
Op FinishWrite(MountFs& fs, Call call, FileHandle* file, FileChange change, Result<uint64_t> written, size_t size,
               bool awaits_servers) {
  Using<FileHandle> use(fs, file);
  const Writing writing(*file, call.thread());
  call.Arm();
  co_await change.Finish();
  if (written && awaits_servers) co_await fs.mappings().AfterWriteBack(*file);
  if (written) call.Written(size);
  else FailWrite(call, *file, written.error());
}

Op Flush(MountFs& fs, Call call, FileHandle* file, uint64_t owner) {
  Using<FileHandle> use(fs, file);
  call.Arm();
  const CredPtr cred = call.cred_ptr();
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
  Create(fs, Call(fs, req), parent, name, mode, how);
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
  Read(fs, Call(fs, req), file, static_cast<uint64_t>(offset), size, IsForPages(*file, *info), info->lock_owner == 0);
}

void WriteHandler(fuse_req_t req, fuse_ino_t, const char* data, size_t size, off_t offset, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  FileHandle* file = FileOf(req, info);
  const Wire& wire = fs.wire();
  // Take O_APPEND from this request, since fcntl(2) may have changed it after the open. Ignore it for pages written
  // back from a mapping: they come through any writable handle, and have a fixed offset.
  const bool mapped = info->writepage;
  if (!mapped) NoteUser(*file, req);
  if (!mapped) file->last_writer = wire.caller;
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
  Buffer bytes = wire.buffer.Slice(at, size);
  Call call(fs, req);
  // Without HANDLE_KILLPRIV_V2 (Linux 5.10), the kernel asks to clear the set-id bits only in direct writes, so decide
  // that here.
  if (!(wire.answer_flags & FUSE_HANDLE_KILLPRIV_V2)) how.kill_suid_sgid = !mapped && !MayKeepSetIds(call.cred());
  FileChange change(fs, *file,
                    {.kind = KindOfWrite(*file, mapped),
                     .offset = static_cast<uint64_t>(offset),
                     .length = size,
                     .append = how.append == true,
                     .thread = call.thread()});
  const Piece piece{.handle = file->number,
                    .thread = call.thread(),
                    .offset = static_cast<uint64_t>(offset),
                    .length = size,
                    .direct = file->direct || (info->flags & O_DIRECT),
                    .may_be_async = (info->flags & O_DIRECT) != 0,
                    .resent = wire.resent,
                    .appends = how.append == true};
  if (!mapped) how.if_size = fs.appends().ConditionOf(*file, piece);
  if (!sync && change.IsQuiet() && fs.databases().MayWrite(*file) && (mapped || Appends::IsFree(*file->kernel))) {
    if (auto written = fs.engine().TryWrite(*file->handle, static_cast<uint64_t>(offset), bytes, how);
        written && !Appends::IsMisplaced(*written)) {
      fs.freshness().Changed(file->inode());
      if (*written && !mapped) fs.appends().Written(*file, piece, how.if_size.has_value(), **written);
      if (*written) change.Done(**written, size);
      else if (mapped) ++file->kernel->refused_write_backs;
      const bool awaits_servers = AwaitsServers(fs, mapped);
      if (*written && change.IsFinished() && !awaits_servers) call.Written(size);
      else FinishWrite(fs, std::move(call), file, std::move(change), std::move(*written), size, awaits_servers);
      return;
    }
  }
  // Copy a small write before it waits, so that a few bytes don't keep a whole request buffer alive. The engine uses
  // the same threshold.
  if (size < kSharedFrom) bytes = Buffer::CopyOf(bytes.view());
  Write(fs, std::move(call), file, std::move(change), piece, std::move(bytes), how, sync);
}

void FlushHandler(fuse_req_t req, fuse_ino_t, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  FileHandle* file = FileOf(req, info);
  Call call(fs, req);
  if (fs.wire().resent) file->handle->RepeatErrors();
  file->lock_owners.erase(info->lock_owner);
  const bool unlocks = fs.engine().HoldsLocks(file->inode(), info->lock_owner, false);
  // A killed caller is let go before its unlock is done, so others may have to wait for that too.
  if (unlocks || fs.MayOwnLocks(*file)) fs.closed_locks().Closed(*file);
  if (!unlocks && fs.engine().CloseNow(*file->handle)) {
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
  fs.BeginRelease(*file);
  call.Ok();
  if (fs.MayOwnLocks(*file)) UnlockAndRemove(fs, file);
  else fs.RemoveFile(file);
}

}  // namespace shoal::fuse

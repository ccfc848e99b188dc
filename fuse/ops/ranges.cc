// Ranges of open files: fallocate, SEEK_HOLE and SEEK_DATA, copy_file_range.
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "fuse/fs/file_change.h"
#include "fuse/ops/ops.h"

namespace shoal::fuse {
namespace {

// What one copy_file_range request does at most: the caller goes on after it, and can be interrupted in between.
constexpr uint64_t kCopyAtOnce = 64 << 20;

Op Fallocate(MountFs& fs, Call call, FileHandle* file, int mode, uint64_t offset, uint64_t length) {
  Using<FileHandle> use(fs, file);
  call.Arm();
  const bool zeroes = (mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)) != 0;
  FileChange change(fs, *file,
                    {.kind = zeroes ? Change::Kind::kZero : Change::Kind::kAllocate,
                     .offset = offset,
                     .length = length,
                     .keeps_size = (mode & FALLOC_FL_KEEP_SIZE) != 0});
  co_await change.Begin();
  Status status = co_await fs.engine().Fallocate(*file->handle, mode, offset, length);
  fs.freshness().Changed(file->inode());
  if (status) change.Done(offset, length);
  co_await change.Finish();
  call.Answer(status);
}

Op Seek(MountFs& fs, Call call, FileHandle* file, uint64_t offset, bool data) {
  Using<FileHandle> use(fs, file);
  call.Arm();
  // What was stored through a mapping is in the kernel only, which doesn't write it out for this.
  if (file->kernel->MayBeMapped()) co_await fs.caches().Drop(file->inode(), false);
  Result<uint64_t> found = uint64_t{0};
  if (data) found = co_await fs.engine().SeekData(*file->handle, offset);
  else found = co_await fs.engine().SeekHole(*file->handle, offset);
  if (found) call.Position(*found);
  else call.Fail(found.error());
}

Op Copy(MountFs& fs, Call call, FileHandle* from, uint64_t from_offset, FileHandle* to, uint64_t to_offset,
        uint64_t length) {
  Using<FileHandle> use_from(fs, from);
  Using<FileHandle> use_to(fs, to);
  call.Arm();
  FileChange change(fs, *to, {.kind = Change::Kind::kCopy, .offset = to_offset, .length = length});
  co_await change.Begin();
  auto copied = co_await fs.engine().CopyRange(*from->handle, from_offset, *to->handle, to_offset, length);
  fs.freshness().Changed(to->inode());
  if (copied) change.Done(to_offset, *copied);
  co_await change.Finish();
  if (copied) fs.caches().Copied(*to->kernel, call.thread());
  if (copied) call.Written(*copied);
  else call.Fail(copied.error());
}

}  // namespace

void FallocateHandler(fuse_req_t req, fuse_ino_t, int mode, off_t offset, off_t length, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  NoteUser(*FileOf(req, info), req);
  Fallocate(fs, Call(fs, req), FileOf(req, info), mode, static_cast<uint64_t>(offset), static_cast<uint64_t>(length));
}

void LseekHandler(fuse_req_t req, fuse_ino_t, off_t offset, int whence, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  Call call(fs, req);
  if (whence != SEEK_DATA && whence != SEEK_HOLE) return void(call.Error(EINVAL));
  if (offset < 0) return void(call.Error(ENXIO));
  Seek(fs, std::move(call), FileOf(req, info), static_cast<uint64_t>(offset), whence == SEEK_DATA);
}

void CopyFileRangeHandler(fuse_req_t req, fuse_ino_t, off_t from_offset, fuse_file_info* from_info, fuse_ino_t,
                          off_t to_offset, fuse_file_info* to_info, size_t length, int flags) {
  MountFs& fs = FsOf(req);
  Call call(fs, req);
  if (flags) return void(call.Error(EINVAL));
  NoteUser(*FileOf(req, from_info), req);
  NoteUser(*FileOf(req, to_info), req);
  fs.NoteRead(*FileOf(req, from_info));
  Copy(fs, std::move(call), FileOf(req, from_info), static_cast<uint64_t>(from_offset), FileOf(req, to_info),
       static_cast<uint64_t>(to_offset), std::min<uint64_t>(length, kCopyAtOnce));
}

}  // namespace shoal::fuse

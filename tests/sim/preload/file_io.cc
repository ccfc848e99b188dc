// Replaces libc's calls that read, write and sync. Files and pipes are real, but a call that must wait does so in the
// simulator's scheduler instead of the kernel.
#include <fcntl.h>
#include <poll.h>
#include <sys/file.h>
#include <unistd.h>

#include <climits>
#include <cstdio>

#include "tests/sim/preload/disk.h"
#include "tests/sim/preload/network.h"
#include "tests/sim/preload/processes.h"
#include "tests/sim/preload/scheduler.h"

namespace shoal::sim {
namespace {

bool AwaitPipe(int fd, short event) {
  pollfd entry{fd, event, 0};
  const int ready = poll(&entry, 1, Kernel(SYS_fcntl, fd, F_GETFL) & O_NONBLOCK ? 0 : -1);
  if (ready == 0) errno = EAGAIN;
  if (ready > 0) WakeAll(kKernelEvent);
  return ready > 0;
}

ssize_t WritePipe(int fd, const char* bytes, size_t size) {
  if (IsVforkChild()) return Kernel(SYS_write, fd, bytes, size);
  for (size_t done = 0; done < size;) {
    const size_t part = std::min<size_t>(size - done, PIPE_BUF);
    if (!AwaitPipe(fd, POLLOUT) || Kernel(SYS_write, fd, bytes + done, part) < 0) return done ? done : -1;
    done += part;
  }
  return size;
}

bool NeedsBlock(int fd, int64_t offset, int64_t size) {
  constexpr int64_t kBlock = 4096;
  const int64_t position = Kernel(SYS_lseek, fd, 0, SEEK_CUR);
  if (offset < 0) offset = Describe(fd).appends ? Kernel(SYS_lseek, fd, 0, SEEK_END) : position;
  const int64_t hole = Kernel(SYS_lseek, fd, offset / kBlock * kBlock, SEEK_HOLE);
  Kernel(SYS_lseek, fd, position, SEEK_SET);
  return (hole + kBlock - 1) / kBlock * kBlock < offset + size;
}

// Writes to a file, subject to its simulated disk's faults. An `offset` of -1 means the descriptor's position.
ssize_t WriteFile(int fd, const void* bytes, size_t size, int64_t offset) {
  if (const File file = Describe(fd).file; file.disk) {
    const bool grows = (file.disk->failing | file.disk->hanging) & kGrow && NeedsBlock(fd, offset, size);
    if (const int error = Access(file, grows ? kWrite | kGrow : kWrite)) {
      if (error != kIgnore) return Fail(error);
      if (offset < 0) Kernel(SYS_lseek, fd, size, SEEK_CUR);
      return size;
    }
    RecordWrite(fd, file, offset, size);
    Touch(file, true);
    Note("write", size, HashOf(bytes, size));
  }
  return offset < 0 ? Kernel(SYS_write, fd, bytes, size) : Kernel(SYS_pwrite64, fd, bytes, size, offset);
}

// Simulates a sync. It doesn't cover what is written while it runs, so note the journal's length before Access waits.
int Sync(File file) {
  if (!file.disk) return 0;
  const uint64_t records = file.disk->records;
  const int error = Access(file, kSync);
  if (error == kIgnore) return 0;
  RecordSync(file, records, error != 0);
  return error ? Fail(error) : 0;
}

}  // namespace

REPLACE(ssize_t, read, int fd, void* into, size_t size) {
  const Descriptor from = Describe(fd);
  const iovec piece{into, size};
  if (Object* object = from.object)
    return object->kind == Object::kSocket ? Receive(*object, {&piece, 1}, 0) : ReadEvent(*object, into);
  if (from.pipe && !AwaitPipe(fd, POLLIN)) return -1;
  if (const int error = Access(from.file, kRead)) return Fail(error);
  return Kernel(SYS_read, fd, into, size);
}
ALIAS(__read_chk, read);

// Reads only into the first non-empty buffer, since readv may return less than was asked for.
REPLACE(ssize_t, readv, int fd, const iovec* pieces, int count) {
  for (const iovec& piece : std::span(pieces, count))
    if (piece.iov_len) return replaced_read(fd, piece.iov_base, piece.iov_len);
  return 0;
}

REPLACE(ssize_t, pread, int fd, void* into, size_t size, off_t offset) {
  if (const int error = Access(Describe(fd).file, kRead)) return Fail(error);
  return Kernel(SYS_pread64, fd, into, size, offset);
}
ALIAS(pread64, pread);
ALIAS(__pread_chk, pread);
ALIAS(__pread64_chk, pread);

REPLACE(ssize_t, preadv2, int fd, const iovec* pieces, int count, off_t offset, int flags) {
  const File file = Describe(fd).file;
  if (!(flags & RWF_NOWAIT)) {
    if (const int error = Access(file, kRead)) return Fail(error);
  } else if (IsExposed(file) && (file.disk->failing & kRead || world->storage.Below(100) >= file.disk->cache_hits)) {
    return Fail(EAGAIN);
  }
  return Kernel(SYS_preadv2, fd, pieces, count, offset, 0, 0);
}
ALIAS(preadv64v2, preadv2);

REPLACE(ssize_t, preadv, int fd, const iovec* pieces, int count, off_t offset) {
  return replaced_preadv2(fd, pieces, count, offset, 0);
}
ALIAS(preadv64, preadv);

REPLACE(ssize_t, write, int fd, void* bytes, size_t size) {
  const Descriptor to = Describe(fd);
  const iovec piece{bytes, size};
  if (to.pipe) return WritePipe(fd, static_cast<char*>(bytes), size);
  if (to.object && to.object->kind == Object::kSocket) return Send(*to.object, {&piece, 1}, 0);
  if (to.object) {
    to.object->value += *static_cast<uint64_t*>(bytes);
    Notify(*to.object);
    return sizeof(uint64_t);
  }
  const ssize_t written = WriteFile(fd, bytes, size, -1);
  MarkLog(fd);
  return written;
}

REPLACE(int, eventfd_write, int fd, uint64_t value) { return replaced_write(fd, &value, sizeof value) < 0 ? -1 : 0; }

REPLACE(ssize_t, writev, int fd, const iovec* pieces, int count) {
  ssize_t done = 0;
  for (const iovec& piece : std::span(pieces, count)) {
    const ssize_t written = replaced_write(fd, piece.iov_base, piece.iov_len);
    if (written < 0) return done ? done : -1;
    done += written;
    if (static_cast<size_t>(written) < piece.iov_len) break;
  }
  return done;
}

REPLACE(ssize_t, pwrite, int fd, const void* bytes, size_t size, off_t offset) {
  return offset < 0 ? Fail(EINVAL) : WriteFile(fd, bytes, size, offset);
}
ALIAS(pwrite64, pwrite);

// Writes only the first buffer, since pwritev(2) may write less than it is given.
REPLACE(ssize_t, pwritev, int fd, const iovec* pieces, int count, off_t offset) {
  return count < 1 ? 0 : replaced_pwrite(fd, pieces->iov_base, pieces->iov_len, offset);
}
ALIAS(pwritev64, pwritev);

// copy_file_range and sendfile always fail, so that their callers fall back to read and write, which are simulated.
REPLACE(ssize_t, copy_file_range) { return Fail(ENOSYS); }
ALIAS(sendfile, copy_file_range);
ALIAS(sendfile64, copy_file_range);

REPLACE(int, ftruncate, int fd, off_t size) {
  const File file = Describe(fd).file;
  if (const int error = Access(file, kWrite)) return error == kIgnore ? 0 : Fail(error);
  RecordErasure(fd, file, size, INT64_MAX);
  Touch(file, true);
  return Kernel(SYS_ftruncate, fd, size);
}
ALIAS(ftruncate64, ftruncate);

REPLACE(int, fallocate, int fd, int mode, off_t offset, off_t size) {
  const File file = Describe(fd).file;
  const bool punches = mode & FALLOC_FL_PUNCH_HOLE;
  if (const int error = Access(file, punches ? kWrite : kWrite | kGrow)) return error == kIgnore ? 0 : Fail(error);
  RecordErasure(fd, file, offset, punches ? offset + size : offset);
  Touch(file, true);
  return Kernel(SYS_fallocate, fd, mode, offset, size);
}
ALIAS(fallocate64, fallocate);

REPLACE(int, fsync, int fd) { return Sync(Describe(fd).file); }
ALIAS(fdatasync, fsync);
REPLACE(int, syncfs, int fd) { return Sync({Describe(fd).file.disk, 0}); }

REPLACE(int, flock, int fd, int operation) {
  for (AwaitNewcomer();; Sleep(5 * kMillisecond)) {
    const int result = Kernel(SYS_flock, fd, operation | LOCK_NB);
    if (result == 0 || errno != EWOULDBLOCK || operation & LOCK_NB) return result;
  }
}

// stdio bypasses this library's write, so on a full pipe it would block in the kernel and stall the simulation. To
// avoid that, enlarge each pipe to 1 MiB, the default maximum.
REPLACE(int, pipe2, int* ends, int flags) {
  if (Kernel(SYS_pipe2, ends, flags) != 0) return -1;
  Kernel(SYS_fcntl, ends[0], F_SETPIPE_SZ, 1 << 20);
  return 0;
}
REPLACE(int, pipe, int* ends) { return replaced_pipe2(ends, 0); }

REPLACE(int, fflush, FILE* stream) {
  if (stream == stdout) WakeAll(kKernelEvent);
  return ORIGINAL(fflush)(stream);
}

}  // namespace shoal::sim

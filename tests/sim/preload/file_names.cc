// Opening, creating, renaming and removing files.
#include <dirent.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdio>

#include "tests/sim/preload/disk.h"

namespace shoal::sim {
namespace {

File EntryAt(int at, const char* path) { return FileAt(at, path, AT_SYMLINK_NOFOLLOW); }

int OpenBootId() {
  char text[40];
  const uint64_t id = MachineAt(self->machine).boot_id;
  const int size = snprintf(text, sizeof text, "%08lx-0000-4000-8000-%012lx\n", id >> 32, id & UINT32_MAX);
  const int fd = Kernel(SYS_memfd_create, "boot_id", MFD_CLOEXEC);
  if (fd >= 0) Kernel(SYS_pwrite64, fd, text, size, 0);
  return fd;
}

// Runs `call`, which creates `path`, and records the new name in the disk's journal. Another thread may create the name
// while this one waits in Access, so check for it again afterwards.
template <typename Call>
int Create(int at, const char* path, int calls, Call call) {
  if (EntryAt(at, path).inode) return call();
  if (const int error = Access(Place(at, path).directory, calls)) return Fail(error);
  const bool is_new = !EntryAt(at, path).inode;
  const int result = call();
  if (result >= 0 && is_new) RecordName({}, Place(at, path), EntryAt(at, path), 0);
  return result;
}

char* WithRandomEnd(char* pattern) {
  for (char& letter : std::span(pattern, strlen(pattern)).last(6)) letter = 'a' + world->entropy.Below(26);
  return pattern;
}

// Truncates the file to `size` and returns `fd`. On failure, closes `fd` and returns -1.
int Truncated(int fd, off_t size) {
  if (fd < 0 || ftruncate(fd, size) == 0) return fd;
  const int error = errno;
  close(fd);
  return Fail(error);
}

}  // namespace

REPLACE(int, openat, int at, const char* path, int flags, mode_t mode) {
  if (strcmp(path, "/proc/sys/kernel/random/boot_id") == 0) return OpenBootId();
  if (strcmp(path, "/dev/urandom") == 0 || strcmp(path, "/dev/random") == 0) GiveUp("%s is not simulated", path);
  const int calls = (flags & O_ACCMODE) == O_RDONLY ? kOpen : kOpen | kOpenToWrite;
  const File file = flags & (O_CREAT | O_TRUNC) || AnyDiskFault(calls) ? FileAt(at, path, 0) : File{};
  const auto call = [&] { return Kernel(SYS_openat, at, path, flags & ~(O_DIRECT | (file.disk ? O_TRUNC : 0)), mode); };
  if (const int error = Access(file, calls)) return Fail(error);
  const int fd = flags & O_CREAT ? Create(at, path, calls | kCreate, call) : call();
  return flags & O_TRUNC && file.disk && !Describe(fd).pipe ? Truncated(fd, 0) : fd;
}
ALIAS(openat64, openat);
ALIAS(__openat_2, openat);
ALIAS(__openat64_2, openat);
REPLACE(int, open, const char* path, int flags, mode_t mode) { return replaced_openat(AT_FDCWD, path, flags, mode); }
ALIAS(open64, open);
ALIAS(__open_2, open);
ALIAS(__open64_2, open);

REPLACE(DIR*, opendir, const char* path) {
  const int fd = replaced_open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
  return fd < 0 ? nullptr : fdopendir(fd);
}

REPLACE(int, mkostemp, char* pattern, int flags) {
  for (;;) {
    const int fd = replaced_open(WithRandomEnd(pattern), O_RDWR | O_CREAT | O_EXCL | flags, 0600);
    if (fd >= 0 || errno != EEXIST) return fd;
  }
}
ALIAS(mkostemp64, mkostemp);

REPLACE(int, truncate, const char* path, off_t size) {
  const int fd = Truncated(replaced_open(path, O_WRONLY | O_CLOEXEC, 0), size);
  return fd < 0 ? -1 : close(fd);
}
ALIAS(truncate64, truncate);

REPLACE(int, mkdirat, int at, const char* path, mode_t mode) {
  return Create(at, path, kCreate | kGrow, [&] { return Kernel(SYS_mkdirat, at, path, mode); });
}
REPLACE(int, mkdir, const char* path, mode_t mode) { return replaced_mkdirat(AT_FDCWD, path, mode); }

REPLACE(char*, mkdtemp, char* pattern) {
  while (replaced_mkdir(WithRandomEnd(pattern), 0700) != 0)
    if (errno != EEXIST) return nullptr;
  return pattern;
}

REPLACE(int, mknod, const char* path, mode_t mode, dev_t device) {
  return Create(AT_FDCWD, path, kCreate, [&] { return Kernel(SYS_mknodat, AT_FDCWD, path, mode, device); });
}

REPLACE(int, symlinkat, const char* target, int at, const char* path) {
  return Create(at, path, kCreate, [&] { return Kernel(SYS_symlinkat, target, at, path); });
}
REPLACE(int, symlink, const char* target, const char* path) { return replaced_symlinkat(target, AT_FDCWD, path); }

REPLACE(int, linkat, int from_at, const char* from, int at, const char* path, int flags) {
  return Create(at, path, kRename, [&] { return Kernel(SYS_linkat, from_at, from, at, path, flags); });
}
REPLACE(int, link, const char* from, const char* path) { return replaced_linkat(AT_FDCWD, from, AT_FDCWD, path, 0); }

REPLACE(int, unlinkat, int at, const char* path, int flags) {
  if (const int error = Access(EntryAt(at, path), kRename)) return Fail(error);
  const File file = EntryAt(at, path);
  RecordRemoval(at, path, file);
  if (Kernel(SYS_unlinkat, at, path, flags) != 0) return -1;
  RecordName(Place(at, path), {}, file, 0);
  return 0;
}
REPLACE(int, unlink, const char* path) { return replaced_unlinkat(AT_FDCWD, path, 0); }
REPLACE(int, rmdir, const char* path) { return replaced_unlinkat(AT_FDCWD, path, AT_REMOVEDIR); }
REPLACE(int, remove, const char* path) {
  return replaced_unlink(path) == 0 ? 0 : errno == EISDIR ? replaced_rmdir(path) : -1;
}

REPLACE(int, renameat2, int from_at, const char* from, int to_at, const char* to, unsigned flags) {
  if (flags & ~RENAME_NOREPLACE) return Fail(EINVAL);
  if (const int error = Access(EntryAt(from_at, from), kRename)) return Fail(error);
  if (const int error = Access(EntryAt(to_at, to), kRename)) return Fail(error);
  const File file = EntryAt(from_at, from), replaced = EntryAt(to_at, to);
  const Place source(from_at, from), target(to_at, to);
  RecordRemoval(to_at, to, replaced);
  if (Kernel(SYS_renameat2, from_at, from, to_at, to, flags) != 0) return -1;
  if (file.inode != replaced.inode) RecordName(source, target, file, replaced.inode);
  return 0;
}
REPLACE(int, renameat, int from_at, const char* from, int to_at, const char* to) {
  return replaced_renameat2(from_at, from, to_at, to, 0);
}
REPLACE(int, rename, const char* from, const char* to) { return replaced_renameat2(AT_FDCWD, from, AT_FDCWD, to, 0); }

}  // namespace shoal::sim

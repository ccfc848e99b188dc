// Writes each simulated disk's undo journal, from which power_cut.py takes back unsynced changes. The class Unsynced
// there shows what the fields of each record mean.
#include <fcntl.h>
#include <unistd.h>

#include <cstdio>

#include "tests/sim/preload/disk.h"

namespace shoal::sim {
namespace {

enum Kind : uint64_t { kOverwritten, kSynced, kSyncFailed, kRenamed, kRemoved, kContent };

bool HasJournal(File file) { return file.disk && file.disk != world->disks.begin() && !file.disk->rewriting; }

// Appends a record to the journal of the file's disk. Returns the address at which the caller must store its `payload`
// bytes.
char* Append(File file, Kind kind, uint64_t a, uint64_t b, uint64_t c, uint64_t payload) {
  Disk& disk = *file.disk;
  const uint64_t header[] = {kind, disk.records++, file.inode, a, b, c, payload};
  char* at = world->journals[world->disks.IndexOf(disk)] + disk.journal_size;
  disk.journal_size += sizeof header + payload;
  if (disk.journal_size > kJournalBytes) GiveUp("a disk's journal is full: call Disk.sync() now and then");
  memcpy(at, header, sizeof header);
  return at + sizeof header;
}

// Opens the same file again for reading, since the caller's descriptor may be write-only and its position must not
// move.
int Reopen(int fd) {
  char path[32];
  snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
  return Kernel(SYS_openat, AT_FDCWD, path, O_RDONLY);
}

int64_t FileSize(int fd) {
  struct stat status {};
  Kernel(SYS_fstat, fd, &status);
  return status.st_size;
}

// Copies the file's data between `at` and `end` into journal records, skipping holes. Closes the descriptor `reader`.
void SaveExtents(int reader, File file, Kind kind, int64_t at, int64_t end) {
  const int64_t file_size = FileSize(reader);
  while ((at = Kernel(SYS_lseek, reader, at, SEEK_DATA)) >= 0 && at < end) {
    const int64_t size = std::min<int64_t>(Kernel(SYS_lseek, reader, at, SEEK_HOLE), end) - at;
    Kernel(SYS_pread64, reader, Append(file, kind, at, size, file_size, size), size, at);
    at += size;
  }
  Kernel(SYS_close, reader);
}

}  // namespace

void RecordWrite(int fd, File file, int64_t offset, int64_t size) {
  if (!HasJournal(file)) return;
  const int64_t file_size = FileSize(fd);
  if (Describe(fd).appends) offset = file_size;
  if (offset < 0) offset = Kernel(SYS_lseek, fd, 0, SEEK_CUR);
  const int64_t overlap = std::clamp<int64_t>(file_size - offset, 0, size);
  char* old = Append(file, kOverwritten, offset, size, file_size, overlap);
  if (overlap == 0 || Kernel(SYS_pread64, fd, old, overlap, offset) >= 0) return;
  const int reader = Reopen(fd);
  Kernel(SYS_pread64, reader, old, overlap, offset);
  Kernel(SYS_close, reader);
}

void RecordErasure(int fd, File file, int64_t offset, int64_t end) {
  if (!HasJournal(file)) return;
  const int64_t file_size = FileSize(fd);
  Append(file, kOverwritten, 0, 0, file_size, 0);
  if (offset < std::min(end, file_size)) SaveExtents(Reopen(fd), file, kOverwritten, offset, end);
}

void RecordRemoval(int at, const char* path, File file) {
  struct stat status;
  if (!HasJournal(file) || Kernel(SYS_newfstatat, at, path, &status, AT_SYMLINK_NOFOLLOW) != 0) return;
  const size_t target_size = S_ISLNK(status.st_mode) ? status.st_size : 0;
  char* target = Append(file, kRemoved, status.st_mode, status.st_size, 0, target_size);
  if (target_size) Kernel(SYS_readlinkat, at, path, target, target_size);
  if (S_ISREG(status.st_mode) && status.st_nlink == 1)
    SaveExtents(Kernel(SYS_openat, at, path, O_RDONLY), file, kContent, 0, status.st_size);
}

void RecordName(const Place& from, const Place& to, File file, uint64_t replaced) {
  Touch(from.directory, true);
  Touch(to.directory, true);
  Touch(file, false);
  if (!HasJournal(file)) return;
  const size_t first = strlen(from.name) + 1, second = strlen(to.name);
  char* names = Append(file, kRenamed, from.directory.inode, to.directory.inode, replaced, first + second);
  memcpy(names, from.name, first);
  memcpy(names + first, to.name, second);
  Note("name", file.inode, HashOf(names, first + second));
}

void RecordSync(File file, uint64_t records, bool failed) {
  if (HasJournal(file)) Append(file, failed ? kSyncFailed : kSynced, records, 0, 0, 0);
}

}  // namespace shoal::sim

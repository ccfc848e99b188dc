#include "tests/sim/preload/disk.h"

#include <fcntl.h>

#include <climits>
#include <string_view>

#include "tests/sim/preload/clocks.h"
#include "tests/sim/preload/scheduler.h"

namespace shoal::sim {

Disk& AddDisk(const char* path) {
  struct stat status;
  if (Kernel(SYS_newfstatat, AT_FDCWD, path, &status, 0) != 0) GiveUp("there is no disk at %s", path);
  Disk& disk = world->disks.Add("disks");
  disk.device = status.st_dev;
  disk.cache_hits = 80;
  return disk;
}

File FileOf(const struct stat& status) {
  for (Disk& disk : world->disks)
    if (disk.device == status.st_dev) return {&disk, status.st_ino};
  return {nullptr, status.st_ino};
}

File FileAt(int directory, const char* path, int flags) {
  struct stat status;
  return Kernel(SYS_newfstatat, directory, path, &status, flags) == 0 ? FileOf(status) : File{};
}

// Returns the simulated attributes of a file. Each tmpfs numbers its inodes from 1 and never reuses a number, so the
// number can index an array.
Inode& InodeOf(File file) {
  if (file.inode >= kInodes) GiveUp("more than %zu files were created on a disk, or Linux is older than 5.9", kInodes);
  Inode& inode = world->inodes[world->disks.IndexOf(*file.disk)][file.inode];
  if (!inode.changed) inode.changed = inode.modified = ReadClock(MachineAt(file.disk->machine), CLOCK_REALTIME);
  return inode;
}

void Touch(File file, bool modified) {
  if (!file.disk || file.disk->rewriting) return;
  Inode& inode = InodeOf(file);
  ++world->now;  // so that no two changes have the same time
  inode.changed = ReadClock(MachineAt(file.disk->machine), CLOCK_REALTIME);
  if (modified) inode.modified = inode.changed;
}

bool AnyDiskFault(int calls) {
  return std::ranges::any_of(world->disks, [&](const Disk& disk) { return (disk.failing | disk.hanging) & calls; });
}

int Access(File file, int calls) {
  if (!IsExposed(file)) return 0;
  Disk& disk = *file.disk;
  const bool slow = disk.delay && calls & (kRead | kWrite | kSync);
  if (slow) Sleep(disk.delay - world->storage.Below(disk.delay / 2));
  else if (calls & kSync) Sleep(200 * kMicrosecond + world->storage.Below(3 * kMillisecond));
  else MaybePreempt();
  disk.faults_hit += slow || disk.hanging & calls;
  while (disk.hanging & calls) Wait(SharedKey(&disk));
  if (!(disk.failing & calls) || (disk.failing_inode && disk.failing_inode != file.inode)) return 0;
  if ((disk.error == kIgnore && !(calls & (kWrite | kSync))) || !world->storage.OneIn(disk.one_in)) return 0;
  ++disk.faults_hit;
  Note("disk error", file.inode, disk.error);
  return disk.error;
}

void MarkLog(int fd) {
  const Descriptor log = Describe(fd);
  struct stat status;
  if (!log.appends || log.file.disk != world->disks.begin() || Kernel(SYS_fstat, fd, &status) != 0) return;
  if (world->marks_size == sizeof world->marks) GiveUp("the logs have too many lines");
  world->marks[world->marks_size / sizeof(LogMark)] = {world->now, static_cast<int64_t>(status.st_ino), status.st_size};
  world->marks_size += sizeof(LogMark);
}

Place::Place(int at, const char* path) {
  std::string_view whole(path, strnlen(path, PATH_MAX - 1));
  while (whole.ends_with('/')) whole.remove_suffix(1);
  const size_t start = whole.rfind('/') + 1;
  memcpy(name, path + start, std::min(whole.size() - start, sizeof name - 1));
  char parent[PATH_MAX];
  memcpy(parent, path, start);
  parent[start] = 0;
  directory = FileAt(at, parent, AT_EMPTY_PATH);
}

}  // namespace shoal::sim

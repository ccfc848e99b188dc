// Simulated disks: their faults, their file times, and the journal from which power_cut.py undoes unsynced changes.
// Touch, Access and the Record functions do nothing for a file outside the simulation's file systems.
#pragma once

#include <sys/stat.h>

#include "tests/sim/preload/descriptors.h"

namespace shoal::sim {

// In place of an errno: the write or sync does nothing, and reports success (IGNORE in world.py).
inline constexpr int kIgnore = -1;

Disk& AddDisk(const char* path);
File FileOf(const struct stat& status);
// Looks up `path` as fstatat does. The result's `inode` is 0 if there is no such file.
File FileAt(int directory, const char* path, int flags);
Inode& InodeOf(File file);
// Sets the file's simulated ctime to the current time, and also its mtime if `modified`.
void Touch(File file, bool modified);

// Returns whether disk delays and faults apply to the calling thread's access to `file`. They apply neither to disk 0
// (the simulation's root directory) nor to threads on kControl, the machine of the test scenario itself.
inline bool IsExposed(File file) { return file.disk && file.disk != world->disks.begin() && self->machine != kControl; }
// Returns whether any disk is set to fail or hang calls of these kinds (a mask of DiskCall). If none is, the caller can
// skip looking up which disk its path is on.
bool AnyDiskFault(int calls);
// Simulates the delay or hang of a call of these kinds (a mask of DiskCall) on `file`. Returns the errno to inject,
// kIgnore, or 0.
int Access(File file, int calls);

// If `fd` is a log file, records its size at the current simulated time. supervisor.py uses these records to merge all
// logs in time order.
void MarkLog(int fd);

// A name in a directory.
struct Place {
  Place() = default;
  Place(int at, const char* path);
  File directory{};
  char name[256] = {};
};

// These save in the disk's undo journal what a write, a truncation or hole punch, or a removal is about to destroy.
// Call them before the change. An `offset` of -1 for RecordWrite means the position that write(2) would use.
void RecordWrite(int fd, File file, int64_t offset, int64_t size);
void RecordErasure(int fd, File file, int64_t offset, int64_t end);
void RecordRemoval(int at, const char* path, File file);
// Records a change of names in the disk's undo journal; call it after the change. `from` is empty for a creation, and
// `to` for a removal. `replaced` is the inode that a rename has replaced, or 0.
void RecordName(const Place& from, const Place& to, File file, uint64_t replaced);
// Records a finished or failed sync, which covers the journal records numbered below `records`. If `file.inode` is 0,
// it is a sync of the whole disk.
void RecordSync(File file, uint64_t records, bool failed);

}  // namespace shoal::sim

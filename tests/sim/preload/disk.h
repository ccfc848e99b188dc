// Disks: their faults and file times, and the journal from which power_cut.py undoes what was not synced.
// Every function accepts files outside the simulation's file systems, and ignores them.
#pragma once

#include <sys/stat.h>

#include "tests/sim/preload/descriptors.h"

namespace shoal::sim {

inline constexpr int kIgnore = -1;  // as world.IGNORE

Disk& AddDisk(const char* path);
File FileOf(const struct stat& status);
// `inode` is 0 if there is no such file.
File FileAt(int directory, const char* path, int flags);
Inode& InodeOf(File file);
// Sets the time of the last change, and with `modified` that of the content.
void Touch(File file, bool modified);

// False for the scenario's own calls, which take no time and never fail.
inline bool IsExposed(File file) { return file.disk && file.disk != world->disks.begin() && self->machine != kControl; }
// Whether such a call can fail or hang on some disk. If not, its path need not be looked up.
bool AnyDiskFault(int calls);
// Spends the time of a call of these kinds. Returns the error to inject, or 0.
int Access(File file, int calls);

// Notes how far a log file has grown, for the merged log.
void MarkLog(int fd);

// A name in a directory.
struct Place {
  Place() = default;
  Place(int at, const char* path);
  File directory{};
  char name[256] = {};
};

// Call these before the change.
void RecordWrite(int fd, File file, int64_t offset, int64_t size);  // offset -1: where write(2) would
void RecordErasure(int fd, File file, int64_t offset, int64_t end);
void RecordRemoval(int at, const char* path, File file);
// Call these after it. A name that appears has no `from`, and one that goes has no `to`.
void RecordName(const Place& from, const Place& to, File file, uint64_t replaced);
// A sync covers the first `records` records. Inode 0: of all files.
void RecordSync(File file, uint64_t records, bool failed);

}  // namespace shoal::sim

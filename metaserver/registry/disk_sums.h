// Totals over the data directories of one chunkserver. Computed when it reports, so that other code need not iterate
// over its disks.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "metaserver/placement/placement.h"

namespace shoal {

// The total space of several data directories, in bytes.
struct SpaceSum {
  uint64_t capacity = 0;
  uint64_t used = 0;
  uint64_t free = 0;
  uint64_t filled = 0, other = 0;  // bytes occupied in total, and by files other than replicas (see DiskUsage)

  SpaceSum& operator+=(const SpaceSum& other);
};

// Totals over the working data directories that lie on one file system.
struct FileSystemSum {
  uint64_t file_system = 0;
  // The plain sum over the directories, which counts their shared space once for each. Its `filled` is not set.
  SpaceSum directories;
  DiskUsage usage;  // the file system's size and free space, as one of the directories reports them
  // Bytes free for new replicas: summed over the directories, and in the file system as a whole (0 if unknown).
  uint64_t room = 0, room_limit = 0;
  // How many more replicas fit by count: summed over the directories, and the file system's free inodes (0 if unknown).
  uint64_t files = 0, file_limit = 0;
  // Free bytes that can be relied on even if the replicas are small and use up inodes. `sure_room` is the sum over the
  // directories; `sure_limit` is the most that the file system as a whole can take.
  uint64_t sure_room = 0, sure_limit = UINT64_MAX;

  std::map<uint64_t, uint64_t> datasets;  // if this is a ZFS pool: the used bytes of each dataset, by its id

  void Add(const DiskState& disk);
  // Adds another server's directories on the same file system. Merges only the fields that Space() needs.
  void Add(const FileSystemSum& other);
  SpaceSum Space() const;
};

// The space of a server's working data directories on file systems that no other server uses.
struct OwnSpace {
  bool any = false;  // whether the server has any directory on an unshared file system
  SpaceSum space;
  uint64_t stored = 0;  // bytes used, as the directories report them
  // Free bytes, the number of further replicas that fit, and free bytes that can be relied on even for small replicas.
  // Each file system contributes no more than it can take as a whole.
  uint64_t room = 0, files = 0, sure_room = 0;
};

// Totals over one server's data directories. Failed directories count only where a field says so.
struct DiskSums {
  SpaceSum space;                    // of all working directories; a file system shared by several counts once
  SpaceSum kept_space;               // the space of the working directories that are not being drained
  uint64_t best_disk = 0;            // most free bytes in a directory that is not being drained
  uint64_t most_room = 0;            // most room for new replicas in any directory
  uint64_t worst_disk = UINT64_MAX;  // fewest free bytes in any directory
  uint64_t replicas = 0, suspects = 0;
  // `works`: some directory has not failed. `keeps`: some directory has not failed and is not being drained.
  bool works = false, keeps = false;
  // `hangs`: I/O is stuck in some directory. `starved`: some directory is out of file descriptors. Both include failed
  // directories.
  bool hangs = false, starved = false;
  bool strands = false;  // a failed directory has replicas, which may still be readable
  bool all_well = true;  // no directory has failed or is hung
  OwnSpace own;
  std::vector<FileSystemSum> shared;  // the file systems that other servers use too
};

// Sums one server's data directories. `emptied`: the paths of those being drained. `shared`: the file systems that
// other servers use too.
DiskSums SumDisks(const std::vector<DiskState>& disks, const std::set<std::string>& emptied,
                  const std::set<uint64_t>& shared);

// The least disk space, in bytes, that a non-empty file occupies.
inline constexpr uint64_t kSmallestFile = 4096;

}  // namespace shoal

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
  uint64_t filled = 0, other = 0;  // as in DiskUsage

  SpaceSum& operator+=(const SpaceSum& other);
};

// Totals over the working data directories that lie on one file system.
struct FileSystemSum {
  uint64_t file_system = 0;
  SpaceSum directories;  // as if each had a file system of its own; without `filled`
  DiskUsage usage;       // from one directory that reports the file system's size, if any does
  // Bytes free for new replicas: summed over the directories, and in the file system as a whole (0 if unknown).
  uint64_t room = 0, room_limit = 0;
  // How many more replicas fit by count: summed over the directories, and the file system's free inodes (0 if unknown).
  uint64_t files = 0, file_limit = 0;
  // Bytes that fit whatever the replicas' sizes: summed over the directories, and the file system's limit on that.
  uint64_t sure_room = 0, sure_limit = UINT64_MAX;

  std::map<uint64_t, uint64_t> datasets;  // of a ZFS pool: the bytes that each holds

  void Add(const DiskState& disk);
  // Adds another server's directories on the same file system. Merges only the fields that Space() needs.
  void Add(const FileSystemSum& other);
  SpaceSum Space() const;
};

// The space of a server's working data directories on file systems that no other server uses.
struct OwnSpace {
  bool any = false;  // there are such directories
  SpaceSum space;
  uint64_t stored = 0;                          // bytes used, as the directories report them
  uint64_t room = 0, files = 0, sure_room = 0;  // as in FileSystemSum, capped by each file system's limits
};

// Totals over one server's data directories. Failed directories count only where a field says so.
struct DiskSums {
  SpaceSum space;                    // a file system that some of them share counts once
  SpaceSum kept_space;               // of the directories that are not being drained
  uint64_t best_disk = 0;            // most free bytes in a directory that is not being drained
  uint64_t most_room = 0;            // most room for new replicas in any directory
  uint64_t worst_disk = UINT64_MAX;  // fewest free bytes in any directory
  uint64_t replicas = 0, suspects = 0;
  bool works = false, keeps = false;    // some directory works; some working one is not being drained
  bool hangs = false, starved = false;  // some directory, failed or not, is hung; some is out of descriptors
  bool strands = false;                 // a failed directory has replicas, which may still be readable
  bool all_well = true;                 // none has failed or hangs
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

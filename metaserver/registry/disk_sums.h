// What the data directories of one server amount to. Summed when it reports, so that nobody else walks its disks.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "metaserver/placement/placement.h"

namespace shoal {

// The space of several directories. A plain value.
struct SpaceSum {
  uint64_t capacity = 0;
  uint64_t used = 0;
  uint64_t free = 0;
  uint64_t filled = 0, other = 0;  // as in DiskUsage

  SpaceSum& operator+=(const SpaceSum& other);
};

// Directories that work and lie on one file system. A plain value.
struct FileSystemSum {
  uint64_t file_system = 0;
  SpaceSum directories;                // as if each had a file system of its own; without `filled`
  DiskUsage usage;                     // of one of them that tells of the file system, if any does
  uint64_t room = 0, room_limit = 0;   // for new replicas: in the directories; in the file system, 0 if not known
  uint64_t files = 0, file_limit = 0;  // likewise, in replicas of any size
  uint64_t sure_room = 0, sure_limit = UINT64_MAX;  // likewise, in bytes whatever the sizes of the replicas

  std::map<uint64_t, uint64_t> datasets;  // of a ZFS pool: the bytes that each holds

  void Add(const DiskState& disk);
  // Another server's directories there; only as far as Space needs them.
  void Add(const FileSystemSum& other);
  SpaceSum Space() const;
};

// What several directories that work can take, on file systems that no other server uses. A plain value.
struct OwnSpace {
  bool any = false;  // there are such directories
  SpaceSum space;
  uint64_t stored = 0;                          // as the directories count it
  uint64_t room = 0, files = 0, sure_room = 0;  // as in FileSystemSum, within the limits
};

// A plain value. Failed directories count only where it says so.
struct DiskSums {
  SpaceSum space;                    // a file system that some of them share counts once
  SpaceSum kept_space;               // of those that are not being emptied
  uint64_t best_disk = 0;            // the most free bytes in one of those
  uint64_t most_room = 0;            // the most RoomForNew in any
  uint64_t worst_disk = UINT64_MAX;  // the fewest free bytes in any
  uint64_t replicas = 0, suspects = 0;
  bool works = false, keeps = false;    // some directory works; and is not being emptied
  bool hangs = false, starved = false;  // some directory, failed or not, is hung; is out of descriptors
  bool strands = false;                 // a failed directory has replicas, which may still be readable
  bool all_well = true;                 // none has failed or hangs
  OwnSpace own;
  std::vector<FileSystemSum> shared;  // the others
};

// `emptied`: paths. `shared`: the file systems that other servers use, too.
DiskSums SumDisks(const std::vector<DiskState>& disks, const std::set<std::string>& emptied,
                  const std::set<uint64_t>& shared);

// The least that a file with data takes.
inline constexpr uint64_t kSmallestFile = 4096;

}  // namespace shoal

// Where new replicas go, and what space is left for them: pure functions of what the servers reported.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "common/base/ids.h"
#include "common/cluster/fill.h"
#include "common/proto/check.pb.h"

namespace shoal {

// One data directory as its chunkserver reported it. A plain value.
struct DiskState {
  std::string path;
  uint64_t capacity = 0;     // bytes that Shoal may use
  uint64_t used = 0;         // bytes that it uses
  uint64_t free = 0;         // bytes that it can still write there
  uint64_t file_system = 0;  // as in DiskReport, like `dataset`
  uint64_t fs_capacity = 0;  // of the file system below; 0: not told
  uint64_t fs_free = 0;
  uint64_t fs_reserved = 0;
  std::optional<uint64_t> free_inodes;  // that replicas can still take; none: no limit is known
  bool out_of_descriptors = false;      // its server can't open files at present
  bool hidden_limit = false;            // it has lately refused writes although it had free space
  uint64_t replicas = 0;
  uint64_t suspects = 0;  // of them: may be old, and wait to be compared
  bool failed = false;
  bool stalled = false;  // a request has been at the disk for several seconds
  bool hung = false;     // a read or write has been at the disk for longer than `disk-timeout`
  std::string reason;
  std::optional<pb::ScrubProgress> scrub;  // not told by older versions
  uint64_t dataset = 0;

  DiskUsage usage() const { return {capacity, used, fs_capacity, fs_free, fs_reserved}; }
};

// A server that new replicas may be put on. A plain value.
struct PlacementCandidate {
  ServerId server;
  std::string rack;
  std::string host;
  uint64_t capacity = 0;                // bytes, of the directories that work
  uint64_t free = 0;                    // bytes, less what was promised since its last report
  uint64_t best_disk = 0;               // free bytes of its emptiest directory
  uint32_t load = 0;                    // requests in work at its last report
  uint64_t latest = 0;                  // rises with each new replica that it gets: the lowest has the next turn
  std::vector<ServerId> partitioned{};  // it can't work with these in one chain
  bool other_class = false;             // than the chunk wants
};

// Below this a directory takes no new replicas: what is left belongs to the replicas that are there.
inline constexpr uint64_t kPlacementReserve = 16ull << 20;

// What new replicas can take of a directory.
inline uint64_t RoomForNew(const DiskState& disk) {
  return disk.free > kPlacementReserve ? disk.free - kPlacementReserve : 0;
}

inline bool HasRoom(const PlacementCandidate& c) { return std::min(c.free, c.best_disk) > kPlacementReserve; }

// By free share and load, and then the one whose turn it is. Small differences count for nothing, or all that is
// created between two reports would go to the same servers.
bool IsBetterPlace(const PlacementCandidate& one, const PlacementCandidate& other);

// The best of a few random ones. `among` is not empty.
const PlacementCandidate* BestOfFew(std::vector<const PlacementCandidate*> among, std::mt19937_64& rng);

// Which of the servers that hold a replica of one chunk should give theirs up when there are too many: the one without
// which the others are in the most racks, then on the most hosts; among equals one of another class, then the fullest.
// `holders` is not empty.
size_t PickSurplus(const std::vector<PlacementCandidate>& holders);

// One or several directories' part in the space of the cluster. A plain value.
struct SpaceShare {
  ServerId server;
  std::string pool;         // directories with the same one share the file system below
  uint64_t bytes = 0;       // what they could take
  uint64_t pool_bytes = 0;  // what the file system below could take in all; 0: not known
};

// The most bytes of file data that can be stored with `copies` replicas of each byte on different servers.
// With fewer servers than copies: as many copies as there are servers.
uint64_t UsableSpace(const std::vector<SpaceShare>& shares, uint32_t copies);

}  // namespace shoal

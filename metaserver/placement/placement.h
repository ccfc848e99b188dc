// Pure functions that compare servers for new replicas and compute usable space, from the servers' reports.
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

// One data directory, as its chunkserver reported it.
struct DiskState {
  std::string path;
  uint64_t capacity = 0;     // bytes that Shoal may use
  uint64_t used = 0;         // bytes that Shoal uses
  uint64_t free = 0;         // bytes that Shoal can still write here
  uint64_t file_system = 0;  // identifies the underlying file system, or ZFS pool, on its machine
  uint64_t fs_capacity = 0;  // bytes of the underlying file system; 0: not reported
  uint64_t fs_free = 0;
  uint64_t fs_reserved = 0;
  std::optional<uint64_t> free_inodes;  // inodes left for new replicas; unset: no limit is known
  bool out_of_descriptors = false;      // the chunkserver can't open files at present
  bool hidden_limit = false;            // the disk recently refused writes despite free space, as under a quota
  uint64_t replicas = 0;
  uint64_t suspects = 0;  // replicas that may be old copies, and await comparison with others
  bool failed = false;
  bool stalled = false;  // a read or write has been pending for several seconds
  bool hung = false;     // a read or write has been pending for longer than `disk-timeout`
  std::string reason;
  std::optional<pb::ScrubProgress> scrub;
  uint64_t dataset = 0;

  DiskUsage usage() const { return {capacity, used, fs_capacity, fs_free, fs_reserved}; }
};

// A server that may get new replicas, with the facts used to choose among such servers.
struct PlacementCandidate {
  ServerId server;
  std::string rack;
  std::string host;
  uint64_t capacity = 0;                // bytes, in the working directories that are not being drained
  uint64_t free = 0;                    // free bytes, less those reserved for new replicas since the last report
  uint64_t best_disk = 0;               // free bytes of its emptiest directory
  uint32_t load = 0;                    // requests in progress at the server's last report
  uint64_t latest = 0;                  // rises with each new replica placed here; among equal servers the lowest wins
  std::vector<ServerId> partitioned{};  // servers that it can't share a write chain with, for lack of a connection
  bool other_class = false;             // its storage class is not the one that the chunk wants
};

// A directory with no more free bytes than this gets no new replicas. The rest is left for its existing replicas to
// grow.
inline constexpr uint64_t kPlacementReserve = 16ull << 20;

// Returns the bytes of a directory that are available to new replicas.
inline uint64_t RoomForNew(const DiskState& disk) {
  return disk.free > kPlacementReserve ? disk.free - kPlacementReserve : 0;
}

inline bool HasRoom(const PlacementCandidate& c) { return std::min(c.free, c.best_disk) > kPlacementReserve; }

// Returns whether `one` is a better server for a new replica: emptier and less busy, or else next in round-robin order.
// Small differences are ignored, or all chunks created between two reports would go to the same servers.
bool IsBetterPlace(const PlacementCandidate& one, const PlacementCandidate& other);

// Returns the best (IsBetterPlace) of up to three candidates picked at random. Requires that `among` is not empty.
const PlacementCandidate* BestOfFew(std::vector<const PlacementCandidate*> among, std::mt19937_64& rng);

// Returns the index of the server that should give up its replica of a chunk that has too many. Picks the one whose
// removal leaves the most racks, then the most hosts. Ties go to one of the wrong storage class, then to the fullest.
// Requires that `holders` is not empty.
size_t PickSurplus(const std::vector<PlacementCandidate>& holders);

// The space that one or more directories of a server contribute to the cluster.
struct SpaceShare {
  ServerId server;
  std::string pool;         // shares with the same non-empty value lie on one file system
  uint64_t bytes = 0;       // bytes that these directories could take
  uint64_t pool_bytes = 0;  // bytes that the shared file system could take in total; 0: unknown
};

// Returns the most bytes of file data that can be stored with `copies` replicas on different servers. With fewer
// servers than `copies`, assumes one replica per server.
uint64_t UsableSpace(const std::vector<SpaceShare>& shares, uint32_t copies);

}  // namespace shoal

// PlayedReplicas: the replicas that a simulated chunkserver pretends to have on its disks.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "common/proto/control.pb.h"
#include "tests/bench/made_up_layout.h"

namespace shoal::played {

// The replicas of one simulated chunkserver. It stores their versions but no data: one byte for each initial replica
// (from MadeUpLayout), and a map entry for each replica created later. Owner: PlayedServer.
class PlayedReplicas {
 public:
  PlayedReplicas(const MadeUpLayout& layout, uint32_t server, uint32_t disks);

  // Returns the replica's version, or 0 if this server has no such replica.
  uint32_t VersionOf(ChunkId chunk, InstanceId instance) const;
  // Sets the replica's version, creating the replica if necessary. Version 0 deletes it.
  void SetVersion(ChunkId chunk, InstanceId instance, uint32_t version);
  // Lists the replicas of chunk `from` and later chunks, ordered by chunk and instance, like ReplicaStore::ListFrom. It
  // stops after `max` replicas, but completes the last chunk.
  std::vector<pb::ReplicaReport> ListFrom(ChunkId from, size_t max) const;

  void FailDisk(uint32_t disk) { failed_disk_ = disk; }
  bool IsFailed(uint32_t disk) const { return failed_disk_ == disk; }
  bool IsOnFailedDisk(ChunkId chunk, InstanceId instance) const;
  uint64_t CountOn(uint32_t disk) const { return counts_[disk]; }
  // Returns the number of replicas on disks that have not failed.
  uint64_t CountGood() const;

 private:
  struct Later {
    uint32_t version = 0, disk = 0;
  };
  using Name = std::pair<ChunkId, InstanceId>;

  std::optional<size_t> IndexOf(ChunkId chunk, InstanceId instance) const;
  uint32_t NextDisk();
  pb::ReplicaReport Report(Name name, uint32_t version, uint32_t disk) const;

  const MadeUpLayout layout_;
  const uint32_t server_;
  // The version of each initial replica, or 0 if deleted. The index is stripe * kCopies + copy (see MadeUpLayout), and
  // the index modulo the number of disks is the replica's disk.
  std::vector<uint8_t> made_up_;
  std::map<Name, Later> later_;
  std::vector<uint64_t> counts_;  // the number of replicas on each disk
  std::optional<uint32_t> failed_disk_;
  uint32_t last_disk_ = 0;
};

}  // namespace shoal::played

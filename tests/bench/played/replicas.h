// PlayedReplicas: what a played chunkserver has on its disks.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "common/proto/control.pb.h"
#include "tests/bench/made_up_layout.h"

namespace shoal::played {

// Only versions are kept: a byte for each made-up replica, and a map of the later ones. Owner: PlayedServer.
class PlayedReplicas {
 public:
  PlayedReplicas(const MadeUpLayout& layout, uint32_t server, uint32_t disks);

  // 0: there is no such replica.
  uint32_t VersionOf(ChunkId chunk, InstanceId instance) const;
  // Makes the replica if need be; version 0 deletes it.
  void SetVersion(ChunkId chunk, InstanceId instance, uint32_t version);
  // As ReplicaStore::ListFrom.
  std::vector<pb::ReplicaReport> ListFrom(ChunkId from, size_t max) const;

  void FailDisk(uint32_t disk) { failed_disk_ = disk; }
  bool IsFailed(uint32_t disk) const { return failed_disk_ == disk; }
  bool IsOnFailedDisk(ChunkId chunk, InstanceId instance) const;
  uint64_t CountOn(uint32_t disk) const { return counts_[disk]; }
  // Those on working disks.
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
  std::vector<uint8_t> made_up_;  // by stripe, then copy; the index also tells the disk
  std::map<Name, Later> later_;
  std::vector<uint64_t> counts_;  // by disk
  std::optional<uint32_t> failed_disk_;
  uint32_t last_disk_ = 0;
};

}  // namespace shoal::played

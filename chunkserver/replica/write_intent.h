// WriteIntent: records the new checksums of blocks that are being overwritten, so that a kill in mid-write leaves no
// block with a wrong checksum.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/base/ids.h"
#include "common/base/mutex.h"
#include "common/base/result.h"
#include "common/os/files.h"

namespace shoal {

// A block that a write is about to replace, and the checksum of its new content.
struct BlockChange {
  uint32_t block = 0;
  uint64_t checksum = 0;
};

// Maintains the file DIR/intent. Before a write replaces blocks that have checksums, it records their new checksums
// here. If the process is killed between writing the data and the checksum table, each block has either its old or its
// new bytes. The next startup finds out which, and corrects the table (ReplicaFile::Settle). The file is never synced,
// so a record is believed only if the block's bytes match it. Owned by the Disk. Thread-safe.
//
// Each write in progress has a slot of kSlotBytes. A replica reuses its slot unless another replica has taken it, so
// that the file holds only the replica's latest record. The layout of a slot is:
// magic "SHOALINT" | u32 format | u32 count | u64 chunk | u64 instance |
// count x (u32 block, u32 0, u64 checksum) | u64 XXH3-64 of all preceding bytes.
class WriteIntent {
 public:
  static constexpr size_t kSlotBytes = 32 << 10;
  static constexpr size_t kMaxSlots = 256;
  // The record of one write: the replica, and the new checksums of the blocks that the write replaces.
  struct Content {
    ChunkId chunk;
    InstanceId instance;
    std::vector<BlockChange> changes;
  };
  struct FreeSlot {
    size_t slot;
    void operator()(WriteIntent* intent) const;
  };
  // Keeps a write's record in the file. Destroying the Hold lets another write reuse the record's slot.
  using Hold = std::unique_ptr<WriteIntent, FreeSlot>;

  // Opens or creates the file, and reads the previous process's records into left_behind(). That has one entry per slot
  // of the file, which is empty if the slot holds no valid record.
  static Result<std::unique_ptr<WriteIntent>> Open(Files& files, const std::string& path);
  const std::vector<Content>& left_behind() const { return left_behind_; }

  // Records the new checksums of blocks that are about to be overwritten. If all slots of the file are in use and the
  // file can't grow, blocks until a slot is free.
  Result<Hold> Note(ChunkId chunk, InstanceId instance, const std::vector<BlockChange>& changes);

 private:
  struct Use {
    std::pair<ChunkId, InstanceId> replica;
    bool held = false;
  };
  explicit WriteIntent(std::unique_ptr<DiskFile> file) : file_(std::move(file)) {}
  size_t TakeSlot(std::pair<ChunkId, InstanceId> replica);

  std::unique_ptr<DiskFile> file_;
  std::vector<Content> left_behind_;
  Mutex mutex_;  // guards slots_
  CondVar freed_;
  std::vector<Use> slots_;
};

}  // namespace shoal

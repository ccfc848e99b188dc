// WriteIntent: which blocks a disk is just overwriting, so that a killed process leaves no block without its checksum.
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

// A block that a write is about to replace, and its checksum afterwards. A plain value.
struct BlockChange {
  uint32_t block = 0;
  uint64_t checksum = 0;
};

// The file DIR/intent: before a write replaces blocks that have a checksum, it says here what theirs will be. A process
// that is killed between the data and the table leaves each such block with its old bytes or its new ones: the next
// start finds out which, and corrects the table (ReplicaFile::Settle). Never synced: after a power cut it proves
// nothing and is only believed where the bytes match. Owner: the Disk. Any thread.
//
// Each write under way has a slot of kSlotBytes. A replica keeps its slot until another takes it, so that only its last
// intent is in the file. Layout of a slot: magic "SHOALINT" | u32 format | u32 count | u64 chunk | u64 instance |
// count x (u32 block, u32 0, u64 checksum) | u64 XXH3-64 of all before.
class WriteIntent {
 public:
  static constexpr size_t kSlotBytes = 32 << 10;
  static constexpr size_t kMaxSlots = 256;
  // What was last written into a slot.
  struct Content {
    ChunkId chunk;
    InstanceId instance;
    std::vector<BlockChange> changes;
  };
  struct FreeSlot {
    size_t slot;
    void operator()(WriteIntent* intent) const;
  };
  // The intent stays in the file at least while this lives.
  using Hold = std::unique_ptr<WriteIntent, FreeSlot>;

  // Opens or makes the file, and takes out what the last process left: one for each slot, empty where it is not
  // readable as such.
  static Result<std::unique_ptr<WriteIntent>> Open(Files& files, const std::string& path);
  const std::vector<Content>& left_behind() const { return left_behind_; }

  // Where the file can't grow by a slot, it waits for one.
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

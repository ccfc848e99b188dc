// Pack: one file that holds many small replicas.
#pragma once

#include <array>
#include <atomic>
#include <bitset>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "chunkserver/disk/pack_pages.h"
#include "common/base/function_ref.h"
#include "common/base/mutex.h"
#include "common/os/files.h"

namespace shoal {

class Disk;

// The location of a replica within its pack file.
struct PackPlace {
  uint16_t slot = 0;
  uint16_t first_page = 0;
  uint16_t blocks = 0;
};

// A file of many small replicas, each with a slot (its metadata record) and some data pages. Only the process that
// created the file allocates slots and pages, in order and never twice. So data never moves, and a reader can't see
// another replica's bytes. Erased replicas become holes.
//
// Shared by Packs and the open replicas. Thread-safe; all methods except IsLive and Changed may block on the disk.
// Every `file` argument must come from Open.
class Pack {
 public:
  Pack(Disk& disk, std::string path, uint64_t number);

  const std::string& path() const { return path_; }
  uint64_t number() const { return number_; }

  // Creates the file. Does not sync its directory.
  Result<std::shared_ptr<DiskFile>> Create();
  // Loads a pack that an earlier process created. Calls `in_use` with the index and content of each valid slot;
  // `in_use` must not call this Pack.
  Status Load(FunctionRef<void(uint16_t, const Slot&)> in_use);
  // ReadMembers returns the pack's current replicas with their slot indexes, or kCorrupt if a used slot is damaged.
  using Members = std::vector<std::pair<uint16_t, std::pair<ChunkId, InstanceId>>>;
  Result<Members> ReadMembers();
  // Returns the open file, whose descriptor all concurrent users share, or kCorrupt if another file has replaced it.
  Result<std::shared_ptr<DiskFile>> Open();
  // Checks that path() still names this file, so that a restart would find it. If not, returns kNotFound or kCorrupt,
  // and the pack accepts no new replicas.
  Status CheckName();

  static bool IsGone(const Error& why) { return why.code == ErrorCode::kNotFound || why.code == ErrorCode::kCorrupt; }

  // Allocates a slot and `blocks` pages for a replica. Returns nothing if the pack lacks room or no longer accepts
  // replicas; all later calls then return nothing too.
  std::optional<PackPlace> Allocate(uint32_t blocks);
  bool IsLive(uint32_t slot) const { return live_[slot / kSlotsPerPage].load() >> slot % kSlotsPerPage & 1; }
  // Reads a slot, bypassing the page cache if `from_disk`. Returns kNotFound if the slot was erased, and kCorrupt if it
  // does not match its checksum.
  Result<Slot> ReadSlot(DiskFile& file, uint32_t index, bool from_disk);
  // Writes a slot. Returns kNoReplica, and writes nothing, if the slot was erased.
  Status WriteSlot(DiskFile& file, uint32_t index, Slot slot);
  // Frees a replica's slot. The change is durable only after SyncErased.
  Status Erase(const PackPlace& place);

  // Call after each write to the file. Returns the change number to pass to Sync.
  uint64_t Changed() { return ++changes_; }
  uint64_t changes() const { return changes_; }
  // Makes the file durable up to change number `change`. Concurrent callers share an fdatasync. Once that has failed,
  // every call for a change not yet synced fails.
  Status Sync(DiskFile& file, uint64_t change);
  Status SyncErased();  // makes all erasures durable; succeeds if the file is gone

  // Frees the space of erased replicas by punching up to `*holes` holes, decrementing `*holes` for each. Returns true
  // if nothing is left to free.
  Result<bool> Clean(size_t* holes);
  // Returns whether the pack is empty, has no damaged slot and accepts no new replicas, so that its file can be
  // deleted.
  bool IsSpent() const;

 private:
  using Pages = std::bitset<kPackPages>;
  Result<std::unique_ptr<DiskFile>> OpenAnew();
  Result<Slot> ReadSlotOnce(DiskFile& file, uint32_t index, bool from_disk) const;
  void ReadSlots(DiskFile& file, uint32_t first_page, std::span<Slot> into);

  Disk& disk_;
  const std::string path_;
  const uint64_t number_;
  std::atomic<uint64_t> file_number_{0};  // the file's inode number (DiskFile::Number), once it has been opened
  // A bit per slot, set if it holds a replica; changed under mutex_.
  std::array<std::atomic<uint16_t>, kSlotPages> live_{};
  // Counts the writes to the file, so that Sync can tell which are durable. Starts at 1, for the writes of earlier
  // processes, which may be unsynced.
  std::atomic<uint64_t> changes_{1};
  std::atomic<bool> growing_{false};  // whether the pack still accepts new replicas

  mutable Mutex mutex_;  // guards what follows, and writes to the slots
  std::weak_ptr<DiskFile> open_ SHOAL_GUARDED_BY(mutex_);
  uint32_t next_slot_ SHOAL_GUARDED_BY(mutex_) = 0, next_page_ SHOAL_GUARDED_BY(mutex_) = kSlotPages;
  // A slot was damaged or unreadable, so pages that seem unused may belong to a replica.
  bool damaged_ SHOAL_GUARDED_BY(mutex_) = false;
  PackPages pages_ SHOAL_GUARDED_BY(mutex_);
  Pages garbage_ SHOAL_GUARDED_BY(mutex_);             // unused pages whose disk space Clean has yet to free
  uint64_t last_erased_ SHOAL_GUARDED_BY(mutex_) = 0;  // the value of changes_ after the latest erasure of a slot

  Mutex sync_mutex_;  // guards what follows
  std::atomic<uint64_t> synced_{0};
  std::optional<Error> sync_error_ SHOAL_GUARDED_BY(sync_mutex_);
};

}  // namespace shoal

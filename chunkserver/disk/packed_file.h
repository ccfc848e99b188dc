// PackedFile: presents a small replica that shares a file with others (a pack) as if it had a file of its own, with the
// layout of layout.h.
#pragma once

#include <atomic>
#include <memory>

#include "chunkserver/disk/pack.h"
#include "chunkserver/replica/slot_file.h"
#include "common/base/mutex.h"

namespace shoal {

// A pack is a file that holds many small replicas, each with a short record (its slot). This class builds the replica's
// metadata pages from the slot on reads, and stores them into the slot on writes. Data blocks are read and written in
// place in the pack. A write that doesn't fit unpacks the replica: it is copied durably to a file of its own, and all
// later calls go to that file.
//
// Offsets and lengths must be whole pages. Only one PackedFile of a replica may be written at a time. If the replica is
// deleted while in its pack, writes and reads of its data fail with kNoReplica. Owned by a ReplicaFile, and must not
// outlive the Disk. May be called from any thread.
class PackedFile : public SlotFile {
 public:
  PackedFile(Disk& disk, std::shared_ptr<Pack> pack, std::shared_ptr<DiskFile> file, uint32_t index, const Slot& slot)
      : disk_(disk),
        pack_(std::move(pack)),
        index_(index),
        shared_(std::move(file)),
        slot_(slot),
        last_change_(pack_->changes()) {}

  Result<size_t> Read(uint64_t offset, std::span<uint8_t> into) override;
  Result<size_t> ReadCached(uint64_t offset, std::span<uint8_t> into) override;
  Result<size_t> ReadDisk(uint64_t offset, std::span<uint8_t> into) override;
  Status Write(uint64_t offset, std::span<const uint8_t> bytes) override;
  Result<size_t> ReadDirect(uint64_t offset, std::span<uint8_t> into) override;
  Status WriteDirect(uint64_t offset, Pieces pieces) override;
  void StartWriteBack(uint64_t offset, uint64_t length) override;
  bool IsCached(uint64_t offset, size_t length) override;
  void Prefetch(uint64_t offset, size_t length) override;
  Status SyncData() override;
  // Same as SyncData while the replica is in a shared file (a pack), whose timestamps don't matter.
  Status SyncWithTimes() override;
  Status SyncFileSystem() override { return Fail(ErrorCode::kNotSupported); }
  Status Truncate(uint64_t size) override;
  Status PunchHole(uint64_t offset, uint64_t length) override;
  Result<uint64_t> Size() override;
  Result<uint64_t> AllocatedBytes() override;
  uint64_t Number() override;
  bool InSlot() const override { return !own_; }

 private:
  using Reader = Result<size_t> (DiskFile::*)(uint64_t, std::span<uint8_t>);
  Result<size_t> ReadPacked(Reader read, uint64_t offset, std::span<uint8_t> into) SHOAL_REQUIRES(mutex_);
  // Returns how many of the `length` bytes at `offset` in the replica's file lie within the data blocks that are
  // reserved for it in the shared file (the pack).
  uint64_t Inside(uint64_t offset, uint64_t length) const SHOAL_REQUIRES(mutex_);
  // Converts an offset in the data area of the replica's file to an offset in the shared file (the pack).
  uint64_t InPack(uint64_t offset) const SHOAL_REQUIRES(mutex_) {
    return uint64_t{slot_.first_page} * kBlockSize + offset - kDataOffset;
  }
  Result<bool> WritePacked(uint64_t offset, std::span<const uint8_t> bytes) SHOAL_REQUIRES(mutex_);
  Status CheckLive() const;
  Status Unpack() SHOAL_REQUIRES(mutex_);
  Status CopyTo(DiskFile& file) SHOAL_REQUIRES(mutex_);
  Result<DiskFile*> Own();

  Disk& disk_;
  const std::shared_ptr<Pack> pack_;
  const uint32_t index_;
  std::atomic<DiskFile*> own_{nullptr};  // points to own_file_ once the replica has its own file; null before
  std::atomic<bool> released_{false};    // whether Packs::Release has freed the replica's slot
  Mutex mutex_;                          // guards the fields below
  std::shared_ptr<DiskFile> shared_ SHOAL_GUARDED_BY(mutex_);  // the pack's file; null once the replica is unpacked
  std::unique_ptr<DiskFile> own_file_ SHOAL_GUARDED_BY(mutex_);
  Slot slot_;
  // The pack's change counter after this replica's last write. SyncData syncs the pack up to that change.
  uint64_t last_change_ SHOAL_GUARDED_BY(mutex_);
};

}  // namespace shoal

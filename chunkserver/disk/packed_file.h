// PackedFile: a replica in a pack, seen as the file that it would be by itself (layout.h).
#pragma once

#include <atomic>
#include <memory>
#include <mutex>

#include "chunkserver/disk/pack.h"
#include "chunkserver/replica/slot_file.h"

namespace shoal {

// The pages before the data are made of the slot, and written into it; blocks are read and written in place. A write
// for which there is no room unpacks the replica: it gets a file of its own, durably, to which all calls go from then
// on. Offsets and lengths are whole pages. Only one at a time may be written for each replica. kNoReplica: it was
// removed from its pack. Owner: a ReplicaFile, and not for longer than the Disk. Any thread.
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
  Status SyncWithTimes() override;  // those of a pack don't matter
  Status SyncFileSystem() override { return Fail(ErrorCode::kNotSupported); }
  Status Truncate(uint64_t size) override;
  Status PunchHole(uint64_t offset, uint64_t length) override;
  Result<uint64_t> Size() override;
  Result<uint64_t> AllocatedBytes() override;
  uint64_t Number() override;
  bool InSlot() const override { return !own_; }

 private:
  using Reader = Result<size_t> (DiskFile::*)(uint64_t, std::span<uint8_t>);
  Result<size_t> ReadPacked(Reader read, uint64_t offset, std::span<uint8_t> into);
  // Of `length` bytes at `offset` in the data, those that there is room for in the pack; and where they are.
  uint64_t Inside(uint64_t offset, uint64_t length) const;
  uint64_t InPack(uint64_t offset) const { return uint64_t{slot_.first_page} * kBlockSize + offset - kDataOffset; }
  Result<bool> WritePacked(uint64_t offset, std::span<const uint8_t> bytes);
  Status CheckLive() const;
  Status Unpack();
  Status CopyTo(DiskFile& file);
  Result<DiskFile*> Own();

  Disk& disk_;
  const std::shared_ptr<Pack> pack_;
  const uint32_t index_;
  std::atomic<DiskFile*> own_{nullptr};  // own_file_, once it is unpacked
  std::atomic<bool> released_{false};    // by Packs::Release
  std::mutex mutex_;                     // guards what follows
  std::shared_ptr<DiskFile> shared_;     // the pack's
  std::unique_ptr<DiskFile> own_file_;
  Slot slot_;
  uint64_t last_change_;  // of the pack, by this replica
};

}  // namespace shoal

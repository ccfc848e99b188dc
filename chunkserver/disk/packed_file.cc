#include "chunkserver/disk/packed_file.h"

#include <algorithm>
#include <cstring>

#include "chunkserver/disk/disk.h"
#include "chunkserver/disk/disk_error.h"
#include "common/base/fault_point.h"

namespace shoal {

uint64_t PackedFile::Inside(uint64_t offset, uint64_t length) const {
  const uint64_t end = kDataOffset + uint64_t{slot_.blocks} * kBlockSize;
  return offset < end ? std::min(length, end - offset) : 0;
}

Status PackedFile::CheckLive() const {
  return pack_->IsLive(index_) ? Status() : Fail(ErrorCode::kNoReplica, "the replica was deleted");
}

// ---- reading ----

// Requires mutex_ to be held.
Result<size_t> PackedFile::ReadPacked(Reader read, uint64_t offset, std::span<uint8_t> into) {
  if (own_file_) return (*own_file_.*read)(offset, into);
  CHECK(offset % sizeof(Page) == 0 && into.size() % sizeof(Page) == 0);
  size_t done = 0;
  for (Page page; done < into.size() && offset + done < kDataOffset; done += sizeof page) {
    slot_.Give(offset + done, page);
    std::ranges::copy(page, into.subspan(done).begin());
  }
  if (const uint64_t inside = Inside(offset + done, into.size() - done); inside > 0) {
    TRY_ASSIGN(const size_t n, (*shared_.*read)(InPack(offset + done), into.subspan(done, inside)));
    TRY(CheckLive());  // a deleted replica's blocks may have been punched out before the read
    done += n;
  }
  // Zero the rest of the buffer. That includes blocks missing because a power cut has shortened the shared file.
  std::ranges::fill(into.subspan(done), 0);
  return into.size();
}

Result<size_t> PackedFile::Read(uint64_t offset, std::span<uint8_t> into) {
  if (DiskFile* own = own_) return own->Read(offset, into);
  const MutexLock lock(mutex_);
  return ReadPacked(&DiskFile::Read, offset, into);
}

Result<size_t> PackedFile::ReadCached(uint64_t offset, std::span<uint8_t> into) {
  if (DiskFile* own = own_) return own->ReadCached(offset, into);
  if (!mutex_.TryLock()) return Fail(ErrorCode::kWouldBlock);
  const MutexLock lock(mutex_, std::adopt_lock);
  return ReadPacked(&DiskFile::ReadCached, offset, into);
}

// Reads from the disk, not the cache. A read at offset 0 also checks the replica's slot (its record in the shared
// file). If that is corrupt or differs from the slot in memory, fills the header page with 0xff, so that the caller
// finds it damaged. Rewriting that page restores the slot.
Result<size_t> PackedFile::ReadDisk(uint64_t offset, std::span<uint8_t> into) {
  if (DiskFile* own = own_) return own->ReadDisk(offset, into);
  const MutexLock lock(mutex_);
  TRY_ASSIGN(const size_t n, ReadPacked(&DiskFile::ReadDisk, offset, into));
  if (offset != 0 || own_file_) return n;
  Result<Slot> stored = pack_->ReadSlot(*shared_, index_, true);
  TRY(CheckLive());
  if (!stored && stored.error().code != ErrorCode::kCorrupt) return Fail(std::move(stored).error());
  if (!stored || std::memcmp(&*stored, &slot_, offsetof(Slot, checksum)) != 0)
    std::ranges::fill(into.first(sizeof(Page)), 0xff);
  return n;
}

Result<size_t> PackedFile::ReadDirect(uint64_t offset, std::span<uint8_t> into) {
  DiskFile* own = own_;
  return own ? own->ReadDirect(offset, into) : Read(offset, into);
}

bool PackedFile::IsCached(uint64_t offset, size_t length) {
  DiskFile* own = own_;
  return !own || own->IsCached(offset, length);
}

void PackedFile::Prefetch(uint64_t offset, size_t length) {
  if (DiskFile* own = own_) own->Prefetch(offset, length);
}

Result<uint64_t> PackedFile::Size() {
  DiskFile* own = own_;
  return own ? own->Size() : kReplicaFileSize;
}

Result<uint64_t> PackedFile::AllocatedBytes() {
  const MutexLock lock(mutex_);
  return own_file_ ? own_file_->AllocatedBytes() : kSlotBytes + uint64_t{slot_.WrittenBlocks()} * kBlockSize;
}

uint64_t PackedFile::Number() {
  DiskFile* own = own_;
  return own ? own->Number() : 0;
}

// ---- writing ----

// Writes `bytes` into the replica's space in the shared file (the pack). Returns false, and writes nothing, if they
// don't fit there. Requires mutex_ to be held.
Result<bool> PackedFile::WritePacked(uint64_t offset, std::span<const uint8_t> bytes) {
  CHECK(offset % sizeof(Page) == 0 && bytes.size() % sizeof(Page) == 0);
  TRY(CheckLive());
  Status written;
  if (offset >= kDataOffset) {
    if (Inside(offset, bytes.size()) < bytes.size()) return false;
    written = shared_->Write(InPack(offset), bytes);
  } else {
    Slot slot = slot_;
    Page page;
    for (size_t at = 0; at < bytes.size(); at += sizeof page) {
      std::ranges::copy(bytes.subspan(at, sizeof page), page.begin());
      if (!slot.Take(offset + at, page)) return false;
    }
    written = pack_->WriteSlot(*shared_, index_, slot);
    if (written) slot_ = slot;
  }
  last_change_ = pack_->Changed();
  TRY(std::move(written));
  return true;
}

Status PackedFile::Write(uint64_t offset, std::span<const uint8_t> bytes) {
  if (const MutexLock lock(mutex_); !own_file_) {
    TRY_ASSIGN(const bool written, WritePacked(offset, bytes));
    if (written) return {};
    TRY(Unpack());
  }
  TRY_ASSIGN(DiskFile* const own, Own());
  return own->Write(offset, bytes);
}

Status PackedFile::WriteDirect(uint64_t offset, Pieces pieces) {
  if (!own_) return WritePieces(offset, pieces);
  TRY_ASSIGN(DiskFile* const own, Own());
  return own->WriteDirect(offset, pieces);
}

void PackedFile::StartWriteBack(uint64_t offset, uint64_t length) {
  if (!own_) return;
  if (const Result<DiskFile*> own = Own()) (*own)->StartWriteBack(offset, length);
}

Status PackedFile::SyncData() {
  if (MutexLock lock(mutex_); !own_file_) {
    const std::shared_ptr<DiskFile> shared = shared_;
    const uint64_t change = last_change_;
    lock.Unlock();
    return pack_->Sync(*shared, change);
  }
  TRY_ASSIGN(DiskFile* const own, Own());
  return own->SyncData();
}

Status PackedFile::SyncWithTimes() {
  if (!own_) return SyncData();
  TRY_ASSIGN(DiskFile* const own, Own());
  return own->SyncWithTimes();
}

Status PackedFile::Truncate(uint64_t size) {
  if (DiskFile* own = own_) return own->Truncate(size);
  return size == kReplicaFileSize ? Status() : Fail(ErrorCode::kNotSupported, "a packed replica has its full length");
}

// While the replica shares a file with others (a pack), the hole is synced at once, so that a power cut can't bring the
// old bytes back.
Status PackedFile::PunchHole(uint64_t offset, uint64_t length) {
  CHECK(offset >= kDataOffset);
  if (MutexLock lock(mutex_); !own_file_) {
    const uint64_t inside = Inside(offset, length);
    if (inside == 0) return {};
    Status punched = shared_->PunchHole(InPack(offset), inside);
    if (!punched && (punched.error().code == ErrorCode::kNotSupported || punched.error().code == ErrorCode::kNoSpace))
      punched = shared_->Write(InPack(offset), std::vector<uint8_t>(inside));
    last_change_ = pack_->Changed();
    lock.Unlock();
    return punched ? SyncData() : punched;
  }
  TRY_ASSIGN(DiskFile* const own, Own());
  return own->PunchHole(offset, length);
}

// ---- unpacking ----

// Copies the replica from the shared file (the pack) into `file`, and syncs `file`. An unreadable block is left as a
// hole, which doesn't match the block's checksum, so readers still detect the damage.
Status PackedFile::CopyTo(DiskFile& file) {
  std::array<uint8_t, ReplicaFile::kFormatBytes> head;
  TRY(ReadPacked(&DiskFile::Read, 0, head));
  TRY(file.Write(0, head));
  TRY(file.Truncate(kReplicaFileSize));
  for (uint64_t at = kDataOffset; Inside(at, kBlockSize) > 0; at += kBlockSize) {
    Page block;
    Result<size_t> read = ReadPacked(&DiskFile::Read, at, block);
    if (!read && read.error().code != ErrorCode::kIo) return Fail(std::move(read).error());
    // Also copy non-zero blocks that have no checksum entry yet: a write may have stored its data, but not its
    // checksums.
    if (read && (slot_.entries[(at - kDataOffset) / kBlockSize] != 0 || !IsBlank(block))) {
      TRY(file.Write(at, block));
    }
  }
  return file.SyncData();
}

// Moves the replica from the shared file (the pack) to a file of its own. Once a file with the replica's name exists,
// it is used instead of the pack, so the copy is completed and synced under a temporary name first. Requires mutex_ to
// be held.
Status PackedFile::Unpack() {
  const ChunkId chunk{slot_.chunk};
  const InstanceId instance{slot_.instance};
  const std::string temporary = disk_.TemporaryPath(chunk, instance);
  auto file = OfDisk(disk_.files().Open(temporary, Files::Mode::kCreate));
  Status made = file ? CopyTo(**file) : Fail(file.error());
  FAULT_POINT("unpack:copied");
  if (made) made = OfDisk(disk_.files().Rename(temporary, disk_.ReplicaPath(chunk, instance)));
  if (!made) {
    (void)disk_.files().Unlink(temporary);  // if this fails, the next startup deletes the file
    return made;
  }
  FAULT_POINT("unpack:named");
  disk_.TookInode();
  disk_.AddUsed(ReplicaFile::kFormatBytes - kSlotBytes);
  // Reopen the file under its final name, so that error messages show the right path.
  if (auto named = disk_.OpenToWrite(disk_.ReplicaPath(chunk, instance))) file = std::move(named);
  own_file_ = std::move(*file);
  own_ = own_file_.get();
  shared_ = nullptr;
  return {};
}

// Returns the file of a replica that has been moved out of its shared file (the pack), for writing. First syncs the new
// file's name and frees the replica's place in the pack. Otherwise a power cut could bring back the old copy in the
// pack, with no sign that it lacks later writes.
Result<DiskFile*> PackedFile::Own() {
  if (!released_) {
    TRY(disk_.packs().Release({ChunkId{slot_.chunk}, InstanceId{slot_.instance}}));
    released_ = true;
  }
  return own_.load();
}

}  // namespace shoal

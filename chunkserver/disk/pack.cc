#include "chunkserver/disk/pack.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>

#include "chunkserver/disk/disk.h"
#include "common/base/fault_point.h"
#include "common/base/log.h"

namespace shoal {
namespace {

constexpr uint32_t kSlotPagesAtOnce = 64;

std::span<uint8_t> BytesOfSlots(std::span<Slot> slots) {
  return {reinterpret_cast<uint8_t*>(slots.data()), slots.size_bytes()};
}

uint16_t BitOfSlot(uint32_t slot) { return static_cast<uint16_t>(1u << slot % kSlotsPerPage); }

}  // namespace

Pack::Pack(Disk& disk, std::string path, uint64_t number)
    : disk_(disk),
      path_(std::move(path)),
      number_(number),
      pages_(disk.files().Space(disk.path()).value_or(FileSystemSpace()).block_bytes) {}

Result<std::shared_ptr<DiskFile>> Pack::Create() {
  TRY_ASSIGN(std::shared_ptr<DiskFile> file, disk_.files().Open(path_, Files::Mode::kCreate));
  // Give the file its full length at once, as replica files do.
  if (Status sized = file->Truncate(uint64_t{kPackPages} * kBlockSize); !sized) {
    (void)disk_.files().Unlink(path_);  // if this fails, the next startup deletes the file
    return Fail(std::move(sized).error());
  }
  file_number_ = file->Number();
  growing_ = true;
  const MutexLock lock(mutex_);
  open_ = file;
  return file;
}

// Reads the slots from `first_page` on. Slots in an unreadable page are filled with 0xff, which makes them invalid.
void Pack::ReadSlots(DiskFile& file, uint32_t first_page, std::span<Slot> into) {
  std::ranges::fill(into, Slot());
  if (file.Read(uint64_t{first_page} * kBlockSize, BytesOfSlots(into))) return;
  if (into.size() == kSlotsPerPage) return void(std::ranges::fill(BytesOfSlots(into), 0xff));
  for (size_t at = 0; at < into.size(); at += kSlotsPerPage)
    ReadSlots(file, first_page++, into.subspan(at, kSlotsPerPage));
}

Status Pack::Load(FunctionRef<void(uint16_t, const Slot&)> in_use) {
  TRY_ASSIGN(const std::shared_ptr<DiskFile> file, Open());
  TRY_ASSIGN(const uint64_t allocated, file->AllocatedBytes());
  const MutexLock lock(mutex_);
  std::vector<Slot> slots(size_t{kSlotPagesAtOnce} * kSlotsPerPage);
  Pages used;
  size_t damaged = 0;
  for (uint32_t index = 0; index < kSlotsPerPack; ++index) {
    if (index % slots.size() == 0) ReadSlots(*file, index / kSlotsPerPage, slots);
    const Slot& slot = slots[index % slots.size()];
    if (slot.Blank()) continue;
    if (!slot.Valid(number_, index)) {
      ++damaged;
      continue;
    }
    in_use(static_cast<uint16_t>(index), slot);
    live_[index / kSlotsPerPage] |= BitOfSlot(index);
    used.set(index / kSlotsPerPage);
    for (uint32_t block = 0; block < slot.blocks; ++block) used.set(slot.first_page + block);
    disk_.AddUsed(pages_.Mark(slot.first_page, slot.blocks, true));
  }
  damaged_ = damaged > 0;
  if (damaged_) LogError("{}: {} slots are damaged: their replicas count as missing", path_, damaged);
  // Schedule allocated pages that no slot uses to be freed. The previous process either had not freed them yet, or was
  // killed between writing a replica's blocks and its slot.
  if (!damaged_ && allocated > used.count() * kBlockSize) garbage_ = ~used;
  if (garbage_.any()) last_erased_ = changes_;
  return {};
}

Result<Pack::Members> Pack::ReadMembers() {
  TRY_ASSIGN(const std::shared_ptr<DiskFile> file, Open());
  Members members;
  std::array<Slot, kSlotsPerPage> page;
  for (uint32_t index = 0; index < kSlotsPerPack; ++index) {
    if (index % kSlotsPerPage == 0 && live_[index / kSlotsPerPage] != 0) ReadSlots(*file, index / kSlotsPerPage, page);
    const Slot& slot = page[index % kSlotsPerPage];
    if (!IsLive(index)) continue;
    if (!slot.Valid(number_, index)) return Fail(ErrorCode::kCorrupt);
    members.emplace_back(index, std::pair(ChunkId{slot.chunk}, InstanceId{slot.instance}));
  }
  return members;
}

Result<std::unique_ptr<DiskFile>> Pack::OpenAnew() {
  TRY_ASSIGN(std::unique_ptr<DiskFile> file, disk_.OpenToWrite(path_));
  uint64_t known = 0;
  const uint64_t number = file->Number();
  if (number == 0 || file_number_.compare_exchange_strong(known, number) || known == number) return file;
  return Fail(ErrorCode::kCorrupt, path_ + " was replaced by another file");
}

Result<std::shared_ptr<DiskFile>> Pack::Open() {
  const MutexLock lock(mutex_);
  if (std::shared_ptr<DiskFile> open = open_.lock()) return open;
  TRY_ASSIGN(std::shared_ptr<DiskFile> file, OpenAnew());
  open_ = file;
  return file;
}

Status Pack::CheckName() {
  auto file = OpenAnew();
  if (file) return {};
  if (!IsScarcity(file.error().code)) growing_ = false;
  return Fail(std::move(file).error());
}

std::optional<PackPlace> Pack::Allocate(uint32_t blocks) {
  const MutexLock lock(mutex_);
  if (next_slot_ == kSlotsPerPack || next_page_ + blocks > kPackPages) growing_ = false;
  if (!growing_) return std::nullopt;
  const PackPlace place{static_cast<uint16_t>(next_slot_++), static_cast<uint16_t>(next_page_),
                        static_cast<uint16_t>(blocks)};
  disk_.AddUsed(pages_.Mark(next_page_, blocks, true));
  next_page_ += blocks;
  live_[place.slot / kSlotsPerPage] |= BitOfSlot(place.slot);
  garbage_.reset(place.slot / kSlotsPerPage);
  return place;
}

Result<Slot> Pack::ReadSlot(DiskFile& file, uint32_t index, bool from_disk) {
  // Read without the lock first, so as not to block other threads. A race with a write fails the checksum; then read
  // again under the lock.
  Result<Slot> slot = ReadSlotOnce(file, index, from_disk);
  if (slot || slot.error().code != ErrorCode::kCorrupt) return slot;
  const MutexLock lock(mutex_);
  return ReadSlotOnce(file, index, from_disk);
}

Result<Slot> Pack::ReadSlotOnce(DiskFile& file, uint32_t index, bool from_disk) const {
  if (!IsLive(index)) return Fail(ErrorCode::kNotFound, path_ + " no longer has the replica");
  std::array<Slot, kSlotsPerPage> page{};
  Slot& slot = page[index % kSlotsPerPage];
  TRY(from_disk ? file.ReadDisk(uint64_t{index / kSlotsPerPage} * kBlockSize, BytesOfSlots(page))
                : file.Read(uint64_t{index} * kSlotBytes, BytesOfSlots({&slot, 1})));
  if (slot.Valid(number_, index)) return slot;
  return Fail(ErrorCode::kCorrupt, fmt::format("slot {} of {} does not match its checksum", index, path_));
}

Status Pack::WriteSlot(DiskFile& file, uint32_t index, Slot slot) {
  slot.Seal(number_, index);
  const MutexLock lock(mutex_);
  if (!IsLive(index)) return Fail(ErrorCode::kNoReplica, "the replica was deleted");
  return file.Write(uint64_t{index} * kSlotBytes, BytesOfSlots({&slot, 1}));
}

Status Pack::Erase(const PackPlace& place) {
  Result<std::shared_ptr<DiskFile>> file = Open();
  const bool gone = !file && IsGone(file.error());
  if (!file && !gone) return Fail(std::move(file).error());
  const MutexLock lock(mutex_);
  if (!gone) {
    Slot blank;
    TRY((*file)->Write(uint64_t{place.slot} * kSlotBytes, BytesOfSlots({&blank, 1})));
    last_erased_ = Changed();
  }
  const uint32_t page = place.slot / kSlotsPerPage;
  live_[page] &= static_cast<uint16_t>(~BitOfSlot(place.slot));
  disk_.AddUsed(pages_.Mark(place.first_page, place.blocks, false));
  if (gone) return {};
  if (live_[page] == 0 && !damaged_) garbage_.set(page);
  for (uint32_t block = 0; block < place.blocks; ++block) garbage_.set(place.first_page + block);
  return {};
}

Status Pack::Sync(DiskFile& file, uint64_t change) {
  if (synced_ >= change) return {};
  const MutexLock lock(sync_mutex_);
  if (synced_ >= change) return {};
  if (sync_error_) return Fail(*sync_error_);
  const uint64_t covered = changes_;
  Status synced = file.SyncData();
  if (synced) {
    synced_ = covered;
  } else {
    // The kernel reports the error to only one caller, but may have discarded every writer's pages. So remember the
    // error for later syncs.
    sync_error_ = synced.error();
    growing_ = false;
  }
  return synced;
}

Status Pack::SyncErased() {
  MutexLock lock(mutex_);
  const uint64_t erased = last_erased_;
  lock.Unlock();
  if (synced_ >= erased) return {};
  Result<std::shared_ptr<DiskFile>> file = Open();
  if (!file) return IsGone(file.error()) ? Status() : Fail(std::move(file).error());
  return Sync(**file, erased);
}

// Syncs the erased slots before punching out their blocks. Otherwise a power cut could bring a replica back without its
// data.
Result<bool> Pack::Clean(size_t* holes) {
  MutexLock lock(mutex_);
  const Pages due = garbage_;
  lock.Unlock();
  if (due.none()) return true;
  TRY(SyncErased());
  TRY_ASSIGN(const std::shared_ptr<DiskFile> file, Open());
  FAULT_POINT("pack:cleaning");
  for (uint32_t page = 0; page<kPackPages&& * holes> 0; ++page) {
    if (!due[page]) continue;
    // Recheck and punch under the lock. A page of the slot table that was empty may have received a new slot meanwhile.
    const MutexLock punching(mutex_);
    const uint32_t first = page;
    while (page < kPackPages && due[page] && garbage_[page]) ++page;
    if (page == first) continue;
    --*holes;
    // Widen the hole to file system block boundaries, but not over the pages of other erased replicas. Their erasure
    // may not be synced yet, so a power cut could bring them back.
    const auto [from, to] = pages_.Widen(first, page, [damaged = damaged_, garbage = &garbage_](uint32_t other) {
      return !damaged && !(*garbage)[other];
    });
    Status punched = file->PunchHole(uint64_t{from} * kBlockSize, uint64_t{to - from} * kBlockSize);
    if (!punched && punched.error().code != ErrorCode::kNotSupported) return Fail(std::move(punched).error());
    for (uint32_t done = first; done < page; ++done) garbage_.reset(done);
  }
  lock.Lock();
  return garbage_.none();
}

bool Pack::IsSpent() const {
  const MutexLock lock(mutex_);
  return !growing_ && !damaged_ && std::ranges::all_of(live_, [](const auto& bits) { return bits == 0; });
}

}  // namespace shoal

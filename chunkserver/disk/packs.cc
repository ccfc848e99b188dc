#include "chunkserver/disk/packs.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <cstring>
#include <random>
#include <set>

#include "chunkserver/disk/disk.h"
#include "chunkserver/disk/disk_error.h"
#include "chunkserver/disk/packed_file.h"
#include "common/base/log.h"

namespace shoal {
namespace {

constexpr size_t kHolesAtOnce = 1024;  // most holes punched by one Clean, which runs with each heartbeat
constexpr size_t kWatchedAtOnce = 16;  // most packs checked by one FindLost

std::string PackName(uint64_t number) { return fmt::format("{:016x}", number); }

int64_t BytesOfPacked(const Slot& slot) { return kSlotBytes + int64_t{slot.WrittenBlocks()} * kBlockSize; }

}  // namespace

std::string Packs::directory() const { return disk_.path() + "/" + kPacksName; }

Status Packs::Load(const std::string& cluster, FoundReplicas* found) {
  auto files = disk_.files().List(directory());
  if (!files && files.error().code == ErrorCode::kNotFound) return {};
  if (!files) return Fail(std::move(files).error());
  // Replicas that an earlier process moved to their own files, but whose pack slots it did not get to free.
  std::set<Name> unpacked;
  for (const std::string& file : *files) {
    uint64_t number = 0;
    std::from_chars(file.data(), file.data() + file.size(), number, 16);
    const std::string path = directory() + "/" + file;
    Status loaded = file == PackName(number)
                        ? LoadOne(std::make_shared<Pack>(disk_, path, number), cluster, found, &unpacked)
                        : Fail(ErrorCode::kCorrupt, "it is not the name of a pack");
    if (!loaded && IsScarcity(loaded.error().code)) return loaded;
    if (!loaded) LogError("{} is ignored: {}", path, loaded.error().message);
  }
  for (const Name& name : unpacked) {
    if (Status released = Release(name); !released) LogWarning("{}", released.error().message);
  }
  return {};
}

Status Packs::LoadOne(const std::shared_ptr<Pack>& pack, const std::string& cluster, FoundReplicas* found,
                      std::set<Name>* unpacked) {
  const bool foreign = disk_.history().WasReplaced(disk_.files().Times(pack->path()).value_or(FileTimes()));
  std::vector<Summary> slots;
  TRY(pack->Load([&](uint16_t index, const Slot& slot) { slots.push_back(Summarize(index, slot, cluster)); }));
  MutexLock lock(mutex_);
  packs_.emplace(pack->number(), pack);
  lock.Unlock();
  for (const Summary& slot : slots) {
    const Name& name = slot.name;
    const Entry entry{pack, slot.place};
    if (const std::optional<Entry> twin = Find(name)) {
      // The replica is in two packs: one was unreadable for a while, and a recovery recreated the replica. Keep the
      // copy with the higher version.
      TRY_ASSIGN(const std::shared_ptr<DiskFile> file, twin->pack->Open());
      TRY_ASSIGN(const Slot other, twin->pack->ReadSlot(*file, twin->place.slot, false));
      TRY(Erase(other.version < slot.version ? *twin : entry));
      if (other.version >= slot.version) continue;
      if (!unpacked->contains(name) && disk_.index().Find(name).value_or(IndexEntry()).counted) {
        disk_.AddUsed(-BytesOfPacked(other));
        Enlist(slot, found);
      }
    } else if (disk_.index().Has(name)) {
      unpacked->insert(name);
    } else {
      ++found->count;
      Enlist(slot, found);
    }
    if (foreign) found->replaced.push_back(name);
    Place(name, *pack, entry.place);
  }
  lock.Lock();
  watched_.push_back(pack);
  ++untidy_[pack];
  return {};
}

// Extracts a packed replica's index data from its slot, the record that serves as its header. A problem in the slot
// only sets `sound` to false here; it is reported later, when the replica's header is read.
Packs::Summary Packs::Summarize(uint16_t index, const Slot& slot, const std::string& cluster) const {
  const bool dirty = slot.dirty_regions != Slot().dirty_regions;
  const std::string_view whose(slot.cluster_uuid.data(), strnlen(slot.cluster_uuid.data(), slot.cluster_uuid.size()));
  const bool sound =
      slot.version != 0 && slot.sequence != 0 && slot.lost == 0 && !dirty && (cluster.empty() || whose == cluster);
  return {.name = {ChunkId{slot.chunk}, InstanceId{slot.instance}},
          .place = {index, slot.first_page, slot.blocks},
          .sound = sound,
          .version = slot.version,
          .sequence = slot.sequence,
          .bytes = static_cast<uint32_t>(BytesOfPacked(slot))};
}

void Packs::Enlist(const Summary& slot, FoundReplicas* found) {
  disk_.index().Change(slot.name, [&](IndexEntry& entry) {
    entry.listed = true;
    entry.counted = slot.sound;
    entry.version = ChunkVersion{slot.sound ? slot.version : 0};
    entry.sequence = slot.sound ? slot.sequence : 0;
  });
  if (slot.sound) disk_.AddUsed(slot.bytes);
  else found->unread.push_back(slot.name);
}

void Packs::Place(const Name& name, const Pack& pack, const PackPlace& place) {
  disk_.index().Change(name, [&](IndexEntry& entry) {
    entry.packed = true;
    entry.file = pack.number();
    entry.place = place;
  });
}

std::optional<Packs::Entry> Packs::Find(const Name& name) const {
  const std::optional<IndexEntry> entry = disk_.index().Find(name);
  if (!entry || !entry->packed) return std::nullopt;
  const MutexLock lock(mutex_);
  const auto pack = packs_.find(entry->file);  // may be missing: the pack's last replica was just removed
  return pack == packs_.end() ? std::nullopt : std::optional(Entry{pack->second, entry->place, entry->released});
}

bool Packs::Has(const Name& name) const { return disk_.index().Find(name).value_or(IndexEntry()).in_pack(); }

Result<std::unique_ptr<DiskFile>> Packs::Open(const Name& name) {
  const std::optional<Entry> entry = Find(name);
  if (entry && entry->released) {
    TRY(Release(name));
  }
  if (!entry || entry->released) return Fail(ErrorCode::kNotFound);
  TRY_ASSIGN(std::shared_ptr<DiskFile> file, entry->pack->Open());
  TRY_ASSIGN(const Slot slot, entry->pack->ReadSlot(*file, entry->place.slot, false));
  auto opened = std::make_unique<PackedFile>(disk_, entry->pack, file, entry->place.slot, slot);
  const MutexLock lock(mutex_);
  last_opened_.swap(file);
  return opened;
}

Status Packs::CheckName(const Name& name) {
  const std::optional<Entry> entry = Find(name);
  return entry ? entry->pack->CheckName() : Status();
}

// Creates a new pack file, and makes it the one that receives new replicas. Requires newest_mutex_.
Status Packs::BeginPack() {
  if (!newest_ || !disk_.files().Exists(directory()).value_or(true)) {
    TRY(disk_.MakePacksDirectory());
  }
  std::random_device random;
  const uint64_t number = uint64_t{random()} << 32 | random();
  auto pack = std::make_shared<Pack>(disk_, directory() + "/" + PackName(number), number);
  TRY_ASSIGN(std::shared_ptr<DiskFile> file, pack->Create());
  TRY(disk_.files().SyncDirectory(directory()));
  newest_file_ = std::move(file);
  newest_.swap(pack);
  const MutexLock lock(mutex_);
  packs_.emplace(number, newest_);
  watched_.push_back(newest_);
  if (pack) ++untidy_[pack];  // the previous pack may be empty already, so let Clean check it
  return {};
}

Result<std::unique_ptr<DiskFile>> Packs::Create(const Name& name, uint32_t blocks) {
  CHECK(blocks > 0 && blocks <= kMaxPackedBlocks);
  const MutexLock creating(newest_mutex_);
  if (Find(name)) return Fail(ErrorCode::kExists, "the replica is in a pack already");
  std::optional<PackPlace> place = newest_ ? newest_->Allocate(blocks) : std::nullopt;
  if (!place) {
    TRY(BeginPack());
    place = newest_->Allocate(blocks);
  }
  CHECK(place.has_value());
  const Slot slot{.first_page = place->first_page, .blocks = place->blocks};
  Place(name, *newest_, *place);
  return std::make_unique<PackedFile>(disk_, newest_, newest_file_, place->slot, slot);
}

Status Packs::Release(const Name& name) {
  bool packed = false;
  disk_.index().Change(name, [&](IndexEntry& entry) { packed = entry.released = entry.packed; });
  if (!packed) return {};
  TRY(OfDisk(disk_.files().SyncDirectory(disk_.ReplicaDirectory(name.first))));
  TRY(Remove(name));
  return {};
}

Status Packs::Erase(const Entry& entry) {
  TRY(OfDisk(entry.pack->Erase(entry.place)));
  const MutexLock lock(mutex_);
  ++untidy_[entry.pack];
  return {};
}

Result<bool> Packs::Remove(const Name& name) {
  const std::optional<Entry> entry = Find(name);
  if (!entry) return false;
  TRY(Erase(*entry));
  disk_.index().Change(name, [](IndexEntry& gone) {
    if (gone.packed) gone.file = 0;
    gone.packed = gone.released = false;
  });
  return !entry->released;
}

Status Packs::SyncRemoved() {
  MutexLock lock(mutex_);
  const auto untidy = untidy_;
  lock.Unlock();
  Status all;
  for (const auto& [pack, times] : untidy) {
    Status synced = OfDisk(pack->SyncErased());
    if (synced) continue;
    const MutexLock failed(mutex_);
    if (!IsScarcity(synced.error().code)) untidy_.erase(pack);
    all = std::move(synced);
  }
  return all;
}

std::vector<Packs::Name> Packs::FindLost() {
  std::set<uint64_t> gone;
  MutexLock lock(mutex_);
  for (size_t left = std::min(watched_.size(), kWatchedAtOnce); left > 0; --left) {
    const std::shared_ptr<Pack> pack = watched_.front().lock();
    watched_.pop_front();
    if (!pack) continue;
    lock.Unlock();
    const Status named = pack->CheckName();
    lock.Lock();
    if (named || !Pack::IsGone(named.error())) {
      watched_.push_back(pack);
      continue;
    }
    gone.insert(pack->number());
  }
  lock.Unlock();
  std::vector<Name> lost;
  if (gone.empty()) return lost;
  for (ReplicaIndex::Cursor cursor(disk_.index()); const IndexEntry* entry = cursor.entry(); cursor.Next()) {
    if (entry->in_pack() && gone.contains(entry->file)) lost.push_back(entry->name());
  }
  return lost;
}

std::vector<uint64_t> Packs::Numbers() const {
  std::vector<uint64_t> numbers;
  const MutexLock lock(mutex_);
  for (const auto& [number, pack] : packs_) numbers.push_back(number);
  return numbers;
}

// Reads the list of the pack's replicas from the pack file. Only if that fails, scans the disk's whole index, which
// can't be searched by pack.
Pack::Members Packs::MembersOf(uint64_t number) {
  MutexLock lock(mutex_);
  const auto found = packs_.find(number);
  if (found == packs_.end()) return {};
  const std::shared_ptr<Pack> pack = found->second;
  lock.Unlock();
  if (Result<Pack::Members> members = pack->ReadMembers()) return std::move(*members);
  Pack::Members members;
  for (ReplicaIndex::Cursor cursor(disk_.index()); const IndexEntry* entry = cursor.entry(); cursor.Next()) {
    if (entry->in_pack() && entry->file == number) members.emplace_back(entry->place.slot, entry->name());
  }
  std::ranges::sort(members);
  return members;
}

// Frees unused space in `pack`, or deletes its file if it is permanently empty. Returns true if nothing is left to do.
Result<bool> Packs::CleanOne(Pack& pack, size_t* holes) {
  if (!pack.IsSpent()) return pack.Clean(holes);
  TRY(pack.SyncErased());  // so that no replica returns if a power cut undoes the unlink
  TRY(disk_.files().Unlink(pack.path()));
  *holes -= std::min(*holes, kHolesAtOnce / 16);
  return true;
}

void Packs::Clean() {
  MutexLock creating(newest_mutex_);
  const std::shared_ptr<Pack> newest = newest_;
  creating.Unlock();
  // Stop filling the current pack if its file was deleted: replicas put there would vanish when this process exits.
  if (newest) (void)newest->CheckName();
  MutexLock lock(mutex_);
  const auto untidy = untidy_;
  const std::shared_ptr<DiskFile> closing = std::move(last_opened_);
  lock.Unlock();
  size_t holes = kHolesAtOnce;
  for (const auto& [pack, times] : untidy) {
    if (holes == 0) return;
    const Result<bool> done = CleanOne(*pack, &holes);
    if (done ? !*done : IsScarcity(done.error().code)) continue;
    if (!done && !Pack::IsGone(done.error())) {
      LogWarning("the space of deleted replicas could not be given back: {}", done.error().message);
      disk_.Note(done.error());
    }
    const bool spent = pack->IsSpent();
    const MutexLock cleaned(mutex_);
    if (spent) packs_.erase(pack->number());
    if (const auto now = untidy_.find(pack); now != untidy_.end() && now->second == times) untidy_.erase(now);
  }
}

}  // namespace shoal

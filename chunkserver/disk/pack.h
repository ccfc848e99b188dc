// Pack: one file that holds many small replicas.
#pragma once

#include <array>
#include <atomic>
#include <bitset>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "chunkserver/disk/pack_pages.h"
#include "common/base/function_ref.h"
#include "common/os/files.h"

namespace shoal {

class Disk;

// Where a replica is in its pack. A plain value.
struct PackPlace {
  uint16_t slot = 0;
  uint16_t first_page = 0;
  uint16_t blocks = 0;
};

// Slots and pages are given out in order, only by the process that made the file, and never twice: so nothing is ever
// moved, and nobody reads another replica's bytes. Those of erased replicas become holes. Shared by Packs and the open
// replicas; any thread; all but IsLive and Changed may wait for the disk. `file` is what Open gave.
class Pack {
 public:
  Pack(Disk& disk, std::string path, uint64_t number);

  const std::string& path() const { return path_; }
  uint64_t number() const { return number_; }

  // Makes the file. Its name is not durable yet.
  Result<std::shared_ptr<DiskFile>> Create();
  // Reads the file of an earlier process. `in_use` gets each such slot with its number, and must not call the pack.
  Status Load(FunctionRef<void(uint16_t, const Slot&)> in_use);
  // The replicas that are in it now, by their slots. kCorrupt: a slot does not say whose it is.
  using Members = std::vector<std::pair<uint16_t, std::pair<ChunkId, InstanceId>>>;
  Result<Members> ReadMembers();
  // One descriptor for all who use it at the same time. kCorrupt: another file has its name.
  Result<std::shared_ptr<DiskFile>> Open();
  // That the next start would find this file. kNotFound, kCorrupt: no, and nothing new is put into it.
  Status CheckName();

  static bool IsGone(const Error& why) { return why.code == ErrorCode::kNotFound || why.code == ErrorCode::kCorrupt; }

  // None: it takes no more, now or later.
  std::optional<PackPlace> Allocate(uint32_t blocks);
  bool IsLive(uint32_t slot) const { return live_[slot / kSlotsPerPage].load() >> slot % kSlotsPerPage & 1; }
  // `from_disk`: not what is in memory. kNotFound: it was erased. kCorrupt: it does not match its checksum.
  Result<Slot> ReadSlot(DiskFile& file, uint32_t index, bool from_disk);
  // kNoReplica: it was erased, and stays so.
  Status WriteSlot(DiskFile& file, uint32_t index, Slot slot);
  // Frees the slot; durably by SyncErased.
  Status Erase(const PackPlace& place);

  // To be called after each write: the number by which Sync knows it.
  uint64_t Changed() { return ++changes_; }
  uint64_t changes() const { return changes_; }
  // Makes it durable up to that change; one fdatasync serves all that wait. After one has failed, so do all later ones.
  Status Sync(DiskFile& file, uint64_t change);
  Status SyncErased();  // of a pack that is gone nothing comes back

  // Gives back the space of erased replicas, with up to `*holes` calls, which it counts down. True: none is left.
  Result<bool> Clean(size_t* holes);
  // No replica is in it, and none will be.
  bool IsSpent() const;

 private:
  using Pages = std::bitset<kPackPages>;
  Result<std::unique_ptr<DiskFile>> OpenAnew();
  Result<Slot> ReadSlotOnce(DiskFile& file, uint32_t index, bool from_disk) const;
  void ReadSlots(DiskFile& file, uint32_t first_page, std::span<Slot> into);

  Disk& disk_;
  const std::string path_;
  const uint64_t number_;
  std::atomic<uint64_t> file_number_{0};                  // DiskFile::Number, once it was opened
  std::array<std::atomic<uint16_t>, kSlotPages> live_{};  // a bit for each slot; changed under mutex_
  std::atomic<uint64_t> changes_{1};                      // those of earlier processes count as one
  std::atomic<bool> growing_{false};                      // Allocate may give out more

  mutable std::mutex mutex_;  // guards what follows, and writes to the slots
  std::weak_ptr<DiskFile> open_;
  uint32_t next_slot_ = 0, next_page_ = kSlotPages;
  bool damaged_ = false;  // a slot could not be read: whose the other pages are is not known
  PackPages pages_;
  Pages garbage_;             // to become holes
  uint64_t last_erased_ = 0;  // a change

  std::mutex sync_mutex_;  // guards what follows
  std::atomic<uint64_t> synced_{0};
  std::optional<Error> sync_error_;
};

}  // namespace shoal

// ReplicaIndex: what is kept in memory of each replica of one disk.
#pragma once

#include <array>
#include <bit>
#include <optional>
#include <utility>
#include <vector>

#include "chunkserver/disk/pack.h"
#include "chunkserver/replica/layout.h"
#include "common/base/mutex.h"

namespace shoal {

// The in-memory record of one replica. Keep it small: a server may have a hundred million of them.
struct IndexEntry {
  ChunkId chunk{};
  InstanceId instance{};
  ChunkVersion version{};  // zero if unknown, as when the file's header is yet to be read or is unreadable
  // Sequence number of the replica's state page as last noted; a lower one in the file suggests an old copy.
  uint32_t sequence = 0;
  // Identifies the file: the pack's number for a packed replica, and otherwise the inode number (DiskFile::Number),
  // which is known once the file has been opened.
  uint64_t file = 0;
  // The replica's position in its sequence of writes, and its fencing token (WriteOrder::Rest). They are saved here
  // when the Replica object is freed. An erasure-coded part takes no writes, so `numbering` and `fence` hold its coding
  // parameters (PartLabel) instead.
  uint64_t numbering = 0, fence = 0, applied = 0;
  PackPlace place{};
  bool listed : 1 = false;    // the replica is in the store; false e.g. for a copy still being written to a pack
  bool packed : 1 = false;    // the replica has a slot in a pack file
  bool released : 1 = false;  // the replica has moved from its pack to a file of its own
  bool bad : 1 = false;
  bool counted : 1 = false;     // the replica's size is included in the disk's used bytes
  bool unverified : 1 = false;  // `version` and `sequence` come from the saved index, not yet from the file itself
  bool is_part : 1 = false;
  bool ordered : 1 = false;  // the fields `numbering` and `applied` hold the position in the sequence of writes
  bool synced : 1 = false;   // the replica's data and directory entry are known to be durable

  std::pair<ChunkId, InstanceId> name() const { return {chunk, instance}; }
  bool in_pack() const { return packed && !released; }
  PartLabel part() const { return is_part ? std::bit_cast<PartLabel>(std::array{numbering, fence}) : PartLabel(); }
  void SetPart(const PartLabel& label) {
    if (!label) return;
    const auto words = std::bit_cast<std::array<uint64_t, 2>>(label);
    numbering = words[0];
    fence = words[1];
    is_part = true;
    ordered = false;
  }
};
static_assert(sizeof(IndexEntry) == 64);

// The IndexEntry of every replica on a disk, sorted by chunk and instance, in nearly full arrays. Owned by the Disk.
// Thread-safe. Its lock is taken after any other, and is held for at most one batch of entries.
class ReplicaIndex {
 public:
  using Name = std::pair<ChunkId, InstanceId>;

  // Returns the entry for `name`, even if the replica is not in the store yet (`listed` is false). Has, From and
  // OfChunk skip such entries.
  std::optional<IndexEntry> Find(const Name& name) const;
  bool Has(const Name& name) const;
  // Returns up to `max` entries in order, starting at `from`.
  std::vector<IndexEntry> From(const Name& from, size_t max) const;
  std::vector<IndexEntry> OfChunk(ChunkId chunk) const;
  // Returns the name of an entry selected by `random`, as a starting point for a scan.
  Name Sample(uint64_t random) const;

  // Calls `change` under the lock with the entry for `name`, or with a new entry. Afterwards the entry is kept only if
  // its `listed` or `packed` flag is set.
  template <typename F>
  void Change(const Name& name, F change) {
    const MutexLock lock(mutex_);
    const IndexEntry* found = Lookup(name);
    IndexEntry entry = found ? *found : IndexEntry{.chunk = name.first, .instance = name.second};
    change(entry);
    Store(found, entry);
  }
  // Calls `change` under the lock with the entry for `name`, if that exists and its `listed` flag is set.
  template <typename F>
  void Update(const Name& name, F change) {
    Change(name, [&](IndexEntry& entry) {
      if (entry.listed) change(entry);
    });
  }

  // Iterates over the index, copying a batch of entries at a time. Visits every listed entry that exists throughout the
  // iteration. Not thread-safe.
  class Cursor {
   public:
    explicit Cursor(const ReplicaIndex& index, const Name& from = {}, size_t page = SIZE_MAX);
    const IndexEntry* entry() const { return at_ < page_.size() ? &page_[at_] : nullptr; }  // null: the end
    void Next();

   private:
    const ReplicaIndex* index_;
    size_t page_size_, at_ = 0;
    std::vector<IndexEntry> page_;
  };

 private:
  // A sorted, non-empty array of entries. All its names are >= `first`, and all names in earlier leaves are < `first`.
  struct Leaf {
    Name first;
    std::vector<IndexEntry> entries;
  };
  size_t LeafOf(const Name& name) const SHOAL_REQUIRES(mutex_);
  const IndexEntry* Lookup(const Name& name) const SHOAL_REQUIRES(mutex_);
  template <typename F>
  void VisitFrom(const Name& from, F goes_on) const;
  void Store(const IndexEntry* old, const IndexEntry& entry) SHOAL_REQUIRES(mutex_);
  void Insert(const IndexEntry& entry) SHOAL_REQUIRES(mutex_);
  void Erase(const Name& name) SHOAL_REQUIRES(mutex_);

  mutable Mutex mutex_;
  std::vector<Leaf> leaves_ SHOAL_GUARDED_BY(mutex_);
};

}  // namespace shoal

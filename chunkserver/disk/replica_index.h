// ReplicaIndex: what is kept in memory of each replica of one disk.
#pragma once

#include <array>
#include <bit>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "chunkserver/disk/pack.h"
#include "chunkserver/replica/layout.h"
#include "common/cluster/inventory.h"

namespace shoal {

// A plain value. A server may have a hundred million of them.
struct IndexEntry {
  ChunkId chunk{};
  InstanceId instance{};
  ChunkVersion version{};  // zero: header not read, or unreadable (bad)
  uint32_t sequence = 0;   // of its state, when the file was last closed
  uint64_t file = 0;       // the number of its pack; else DiskFile::Number, once it was opened
  // What its last Replica has left (WriteOrder::Rest). A part has no writes, and keeps its label in the first two.
  uint64_t numbering = 0, fence = 0, applied = 0;
  PackPlace place{};
  bool listed : 1 = false;    // the store has it; else it is a copy on its way into a pack
  bool packed : 1 = false;    // it has a slot
  bool released : 1 = false;  // and a file of its own, which counts
  bool bad : 1 = false;
  bool counted : 1 = false;     // what it takes is in the disk's used bytes
  bool unverified : 1 = false;  // version and sequence are those of DIR/index
  bool is_part : 1 = false;
  bool ordered : 1 = false;  // the order of its writes is known
  bool synced : 1 = false;   // it is known to be durable, with its name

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

// Sorted by chunk, then instance, in arrays that are nearly full. Packs keeps the places, the store the rest. Owner:
// the Disk. Any thread; its lock is taken after any other, and never for more than a page of entries. No errors.
class ReplicaIndex {
 public:
  using Name = std::pair<ChunkId, InstanceId>;

  // Also one that is not listed. All other calls that read see only the listed ones.
  std::optional<IndexEntry> Find(const Name& name) const;
  bool Has(const Name& name) const;
  // The first `max` from that name on.
  std::vector<IndexEntry> From(const Name& from, size_t max) const;
  std::vector<IndexEntry> OfChunk(ChunkId chunk) const;
  // A place to begin at; `random` says which.
  Name Sample(uint64_t random) const;
  uint64_t Digest(uint32_t bucket) const;  // the sum of their ReplicaDigests

  // Calls `change` with the entry, or a new one, under the lock. It stays if it is listed or packed afterwards.
  template <typename F>
  void Change(const Name& name, F change) {
    std::lock_guard lock(mutex_);
    const IndexEntry* found = Lookup(name);
    IndexEntry entry = found ? *found : IndexEntry{.chunk = name.first, .instance = name.second};
    change(entry);
    Store(found, entry);
  }
  // The same, if it is listed.
  template <typename F>
  void Update(const Name& name, F change) {
    Change(name, [&](IndexEntry& entry) {
      if (entry.listed) change(entry);
    });
  }

  // Goes through the entries page by page, and meets all that are there from its beginning to its end. One thread.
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
  // Never empty. No entry of it is below `first`, and none of the leaves before it is as high.
  struct Leaf {
    Name first;
    std::vector<IndexEntry> entries;
  };
  size_t LeafOf(const Name& name) const;
  const IndexEntry* Lookup(const Name& name) const;
  template <typename F>
  void VisitFrom(const Name& from, F goes_on) const;
  void Store(const IndexEntry* old, const IndexEntry& entry);
  void Insert(const IndexEntry& entry);
  void Erase(const Name& name);

  mutable std::mutex mutex_;  // guards what follows
  std::vector<Leaf> leaves_;
  std::array<uint64_t, kInventoryBuckets> digests_{};
};

}  // namespace shoal

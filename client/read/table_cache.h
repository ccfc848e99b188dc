// TableCache: the checksum tables of the coded chunks that were decoded last.
#pragma once

#include <list>
#include <unordered_map>

#include "common/base/ids.h"
#include "common/erasure/stripe_reader.h"

namespace shoal::client {

// An LRU cache of erasure-coded chunks' checksum tables. No entry can be stale: lookups compare the Stripe, which
// includes its table's digest. Owner: Reader; lives on its loop. No errors.
class TableCache {
 public:
  static constexpr size_t kMaxTables = 128;  // each takes up to 128 KiB

  explicit TableCache(EventLoop& loop) : loop_(loop) {}

  // Returns the chunk's cached table, or null.
  StripeTable Find(ChunkId chunk, const Stripe& stripe) const {
    const auto found = index_.find(chunk);
    if (found == index_.end() || found->second->stripe != stripe) return nullptr;
    return found->second->slot->table.value_or(nullptr);
  }

  // Returns the slot in which a StripeReader finds or stores the chunk's table. Creates it if needed, which may evict
  // the least recently used one.
  std::shared_ptr<StripeTableSlot> SlotFor(ChunkId chunk, const Stripe& stripe) {
    std::shared_ptr<StripeTableSlot> slot;
    if (const auto found = index_.find(chunk); found != index_.end()) {
      if (found->second->stripe == stripe) slot = found->second->slot;
      entries_.erase(found->second);
    } else if (entries_.size() == kMaxTables) {
      index_.erase(entries_.back().chunk);
      entries_.pop_back();
    }
    if (!slot) slot = std::make_shared<StripeTableSlot>(loop_);
    entries_.push_front({chunk, stripe, slot});
    index_[chunk] = entries_.begin();
    return slot;
  }

 private:
  struct Entry {
    ChunkId chunk;
    Stripe stripe;
    std::shared_ptr<StripeTableSlot> slot;
  };
  EventLoop& loop_;
  std::list<Entry> entries_;  // the last used first
  std::unordered_map<ChunkId, std::list<Entry>::iterator> index_;
};

}  // namespace shoal::client

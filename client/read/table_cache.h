// TableCache: the checksum tables of the coded chunks that were decoded last.
#pragma once

#include <list>
#include <unordered_map>

#include "common/base/ids.h"
#include "common/erasure/stripe_reader.h"

namespace shoal::client {

// A Stripe has the digest of its table, so no entry can be stale. Owner: Reader; lives on its loop. No errors.
class TableCache {
 public:
  static constexpr size_t kMaxTables = 128;  // of up to 128 KiB

  explicit TableCache(EventLoop& loop) : loop_(loop) {}

  // Null: it is not here.
  StripeTable Find(ChunkId chunk, const Stripe& stripe) const {
    const auto found = index_.find(chunk);
    if (found == index_.end() || found->second->stripe != stripe) return nullptr;
    return found->second->slot->table.value_or(nullptr);
  }

  // Where a StripeReader finds it, or puts it.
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

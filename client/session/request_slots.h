// RequestSlots: lets the metaserver execute a request only once, however often it is sent.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace shoal::client {

// Allocates a session's request slots. A request that changes something occupies one slot, and carries that slot's next
// sequence number. The metaserver keeps each slot's last reply, and answers a retry with it. Owner: RequestSender,
// which waits if no slot is free.
class RequestSlots {
 public:
  // A slot as assigned to one request. The metaserver recognizes a retry by the same `number` and `sequence`.
  struct Slot {
    uint32_t number = 0;
    uint64_t sequence = 0;
    uint64_t epoch = 0;  // identifies the session; each Reset increments it
  };

  // Starts a new session with `offered` free slots, at most kMax. Slots still in use belong to the old session, and are
  // not reused when their requests end.
  void Reset(uint32_t offered) {
    ++epoch_;
    free_.clear();
    count_ = std::clamp(offered, 1u, kMax);
    for (uint32_t i = count_; i-- > 0;) free_.push_back({i, first_sequence_, epoch_});
  }
  // Makes sequence numbers start above `sequence`. Call it before Reset.
  void SkipTo(uint64_t sequence) { first_sequence_ = sequence; }
  uint64_t epoch() const { return epoch_; }
  uint32_t count() const { return count_; }
  size_t free() const { return free_.size(); }

  // Returns how many slots are reserved for the requests that flush written data. Without a reserve, requests that wait
  // for a flush could occupy all slots.
  size_t ForWritingOut() const { return std::min<size_t>(kForWritingOut, count_ / 4); }
  // Returns whether another asynchronous request would leave enough slots for synchronous ones.
  bool HasRoomForEarly() const { return free() > std::max<size_t>(kNotForEarly, count_ / 4); }

  // Takes a free slot, and advances its sequence number. Requires free() > 0.
  Slot Take() {
    Slot slot = free_.back();
    free_.pop_back();
    ++slot.sequence;
    return slot;
  }
  // Takes the given slot and sequence number, to resend a request of the mount's previous process.
  Slot TakeInherited(uint32_t number, uint64_t sequence) {
    std::erase_if(free_, [number](const Slot& slot) { return slot.number == number; });
    return {number, sequence, epoch_};
  }
  // Makes the free slot `number` the last that Take will choose. For slots that the metaserver reports as still busy.
  void Avoid(uint32_t number) {
    const auto slot = std::ranges::find(free_, number, &Slot::number);
    if (slot != free_.end()) std::rotate(free_.begin(), slot, slot + 1);
  }
  // Frees a slot. If its request was not `answered`, the metaserver may still be executing it, so the slot is reused
  // last. Returns false, and does nothing, if the slot belongs to an earlier session.
  bool Give(const Slot& slot, bool answered) {
    if (slot.epoch != epoch_) return false;
    free_.insert(answered ? free_.end() : free_.begin(),
                 {slot.number, std::max(slot.sequence, first_sequence_), epoch_});
    return true;
  }

 private:
  static constexpr uint32_t kMax = 256;
  static constexpr size_t kNotForEarly = 16;
  static constexpr size_t kForWritingOut = 8;

  uint64_t epoch_ = 1;
  uint64_t first_sequence_ = 0;
  uint32_t count_ = 0;
  std::vector<Slot> free_;  // Take pops from the back
};

}  // namespace shoal::client

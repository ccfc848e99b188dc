// RequestSlots: what lets the metaserver execute a request once, however often it is sent.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace shoal::client {

// A request that changes something has a slot of its session to itself, and the next sequence number of that slot. The
// metaserver keeps the last answer of each. Owner: RequestSender, which does the waiting. No errors.
class RequestSlots {
 public:
  // A plain value.
  struct Slot {
    uint32_t number = 0;
    uint64_t sequence = 0;
    uint64_t epoch = 0;  // of the session it belongs to
  };

  // A new session has these, all free. Those that are taken belong to an earlier epoch from now on.
  void Reset(uint32_t offered) {
    ++epoch_;
    free_.clear();
    count_ = std::clamp(offered, 1u, kMax);
    for (uint32_t i = count_; i-- > 0;) free_.push_back({i, first_sequence_, epoch_});
  }
  // Before Reset: sequences begin behind this.
  void SkipTo(uint64_t sequence) { first_sequence_ = sequence; }
  uint64_t epoch() const { return epoch_; }
  uint32_t count() const { return count_; }
  size_t free() const { return free_.size(); }

  // How many must stay free for requests that write data out, which all others may be waiting for.
  size_t ForWritingOut() const { return std::min<size_t>(kForWritingOut, count_ / 4); }
  // Whether one more early call would leave enough to the others.
  bool HasRoomForEarly() const { return free() > std::max<size_t>(kNotForEarly, count_ / 4); }

  // One is free.
  Slot Take() {
    Slot slot = free_.back();
    free_.pop_back();
    ++slot.sequence;
    return slot;
  }
  // For a request of a predecessor.
  Slot TakeInherited(uint32_t number, uint64_t sequence) {
    std::erase_if(free_, [number](const Slot& slot) { return slot.number == number; });
    return {number, sequence, epoch_};
  }
  // It is the last one to be used.
  void Avoid(uint32_t number) {
    const auto slot = std::ranges::find(free_, number, &Slot::number);
    if (slot != free_.end()) std::rotate(free_.begin(), slot, slot + 1);
  }
  // A slot whose last request may still be under way at the metaserver is the last one to be used again. False: it is
  // of an earlier session.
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
  std::vector<Slot> free_;  // the next one last
};

}  // namespace shoal::client

// EarlyQueue: the early calls that have no answer yet.
#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>

#include "client/journal/journal.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// They are numbered from 1 in the order in which they were made. Each request names the last one that has to be
// executed before it (Caller.after). Epochs are those of RequestSlots. Owner: RequestSender. No errors.
class EarlyQueue {
 public:
  // Gives its number.
  uint64_t Add(SteadyTime now, uint64_t epoch) {
    calls_.emplace(++last_, Call{now, epoch, {}});
    return last_;
  }
  void GotSlot(uint64_t number, uint64_t epoch) { calls_[number].epoch = epoch; }
  void Record(uint64_t number, JournalEntry entry) { calls_[number].record = std::move(entry); }
  void SkipTo(uint64_t number) { last_ = number; }
  void Answered(uint64_t number) { calls_.erase(number); }

  bool empty() const { return calls_.empty(); }
  size_t size() const { return calls_.size(); }
  // The highest number that was given.
  uint64_t last() const { return last_; }
  // When the first of them was made. There is one.
  SteadyTime oldest() const { return calls_.begin()->second.since; }
  // The last of those with a lower number; 0: all of them are answered.
  uint64_t LastBelow(uint64_t number) const {
    const auto it = calls_.lower_bound(number);
    return it == calls_.begin() ? 0 : std::prev(it)->first;
  }
  // How many are of a session that was replaced, and still need a slot in this one.
  size_t WithoutSlot(uint64_t epoch) const {
    return static_cast<size_t>(
        std::ranges::count_if(calls_, [epoch](const auto& entry) { return entry.second.epoch != epoch; }));
  }

 private:
  struct Call {
    SteadyTime since;
    uint64_t epoch = 0;  // of the session in which it has a slot
    JournalEntry record;
  };

  uint64_t last_ = 0;
  std::map<uint64_t, Call> calls_;
};

}  // namespace shoal::client

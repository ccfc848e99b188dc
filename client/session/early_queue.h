// EarlyQueue: the asynchronous ("early") requests that the metaserver has not answered yet.
#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>

#include "client/journal/journal.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Tracks the unanswered asynchronous requests, whose success has already been reported to the application. They are
// numbered in the order of their creation, never with 0. A later request to the metaserver names the last one that must
// be executed before it (Caller.after). An epoch identifies a session, as in RequestSlots. Owner: RequestSender.
class EarlyQueue {
 public:
  // Adds a request, and returns its number.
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
  // Returns the highest request number assigned so far.
  uint64_t last() const { return last_; }
  // Returns when the oldest unanswered request was made. Requires !empty().
  SteadyTime oldest() const { return calls_.begin()->second.since; }
  // Returns the highest number of an unanswered request below `number`, or 0 if there is none.
  uint64_t LastBelow(uint64_t number) const {
    const auto it = calls_.lower_bound(number);
    return it == calls_.begin() ? 0 : std::prev(it)->first;
  }
  // Returns how many requests belong to an earlier session, and still need a request slot in the current one, `epoch`.
  size_t WithoutSlot(uint64_t epoch) const {
    return static_cast<size_t>(
        std::ranges::count_if(calls_, [epoch](const auto& entry) { return entry.second.epoch != epoch; }));
  }

 private:
  struct Call {
    SteadyTime since;
    uint64_t epoch = 0;  // identifies the session in which the request has a slot
    JournalEntry record;
  };

  uint64_t last_ = 0;
  std::map<uint64_t, Call> calls_;
};

}  // namespace shoal::client

// PinSuspects: decides which processes a search for pinned files covers, so that searches stay cheap.
#pragma once

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <unordered_map>
#include <utility>
#include <vector>

#include "common/base/event_loop.h"
#include "common/rpc/rpc.h"

namespace shoal::fuse {

// A search of all processes takes milliseconds, and one of a few takes microseconds. Each kind gets a hundredth of a
// processor. While the first kind has spent its share, a search covers the suspects: the threads that have lately used
// the mount, and the processes that are newer than the last complete search. Holders, which have lately pinned a file,
// are searched even when both shares are spent.
//
// Owner: PinnedFiles. No errors.
class PinSuspects {
 public:
  enum class Scope { kNone, kHolders, kSuspects, kAll };

  // The thread has sent a request. 0, for a thread in another pid namespace, is ignored.
  void Asked(uint32_t thread, SteadyTime now) {
    if (thread == 0) return;
    auto asker = std::ranges::find(askers_, thread, &Asker::thread);
    if (asker == askers_.end()) asker = std::ranges::min_element(askers_, {}, &Asker::until);
    *asker = {thread, now + kWatched};
  }
  // A search has found a new descriptor of the process.
  void Pinned(uint32_t process, SteadyTime now) { holders_[process] = now + kWatched; }

  // The widest search that may begin now.
  Scope Affordable(SteadyTime now) {
    std::erase_if(holders_, [now](const auto& holder) { return now > holder.second; });
    if (now >= all_at_) return Scope::kAll;
    if (now >= suspects_at_) return Scope::kSuspects;
    return holders_.empty() ? Scope::kNone : Scope::kHolders;
  }
  // When that will be kAll.
  SteadyTime all_at() const { return all_at_; }

  // The processes and threads of a scope other than kAll. `newest`: the last process id that the kernel has given out.
  std::vector<uint32_t> Of(Scope scope, uint32_t newest, SteadyTime now) const {
    std::vector<uint32_t> ids;
    ids.reserve(holders_.size());
    for (const auto& [process, until] : holders_) ids.push_back(process);
    if (scope != Scope::kSuspects) return ids;
    for (const Asker& asker : askers_) {
      if (now <= asker.until) ids.push_back(asker.thread);
    }
    // The ids wrap around, so `newest` may be the lower one.
    for (uint32_t id = newest; id != newest_searched_ && id > 0 && newest - id < kMaxNew; --id) ids.push_back(id);
    std::ranges::sort(ids);
    ids.erase(std::ranges::unique(ids).begin(), ids.end());
    return ids;
  }

  // A search has taken `work` of a processor's time. `newest`: as above, from before it began.
  void Searched(Scope scope, uint32_t newest, Duration work, SteadyTime now) {
    if (scope < Scope::kSuspects) return;
    SteadyTime& next = scope == Scope::kAll ? all_at_ : suspects_at_;
    next = std::max(next, now - kBurst) + work * kTimePerWork;
    // A process that was still starting up may pin its first file just after this search.
    if (scope == Scope::kAll) newest_searched_ = std::exchange(newest_last_time_, newest);
  }

 private:
  // Two token buckets: searches may take 20 ms of a processor in a row, and then a hundredth of the time.
  static constexpr int kTimePerWork = 100;
  static constexpr Duration kBurst = kTimePerWork * 20ms;
  static constexpr Duration kWatched = 10s;  // longer than the kernel caches a name that the thread has looked up
  static constexpr uint32_t kMaxNew = 256;

  struct Asker {
    uint32_t thread = 0;
    SteadyTime until{};
  };

  SteadyTime all_at_{}, suspects_at_{};  // when the searches so far are paid for
  std::array<Asker, 16> askers_{};
  std::unordered_map<uint32_t, SteadyTime> holders_;  // and until when each counts as one
  uint32_t newest_searched_ = 0, newest_last_time_ = 0;
};

}  // namespace shoal::fuse

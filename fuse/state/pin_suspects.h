// PinSuspects: limits the cost of searching /proc for pinned files (in use via O_PATH or a bind mount) by choosing the
// processes to search.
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

// Chooses which processes to search in /proc for pinned files (held by an O_PATH descriptor or a bind mount). Searching
// all processes takes milliseconds, and searching a few takes microseconds. Each of the two kinds of search has a
// budget of 1% of a CPU. While the budget for full searches is spent, a search covers only the "suspects": threads that
// have recently used the mount, and recently started processes. "Holders", the processes recently found with a new
// O_PATH descriptor, are searched even when both budgets are spent.
//
// Owner: PinnedFiles. Reports no errors.
class PinSuspects {
 public:
  enum class Scope { kNone, kHolders, kSuspects, kAll };

  // Records that `thread` has sent a FUSE request, which makes it a candidate for the next searches for O_PATH
  // descriptors. Ignores the id 0, which stands for a thread in another pid namespace.
  void Asked(uint32_t thread, SteadyTime now) {
    if (thread == 0) return;
    auto asker = std::ranges::find(askers_, thread, &Asker::thread);
    if (asker == askers_.end()) asker = std::ranges::min_element(askers_, {}, &Asker::until);
    *asker = {thread, now + kWatched};
  }
  // Records that a search of /proc found a new O_PATH descriptor in `process`. For the duration kWatched, every search
  // then includes that process.
  void Pinned(uint32_t process, SteadyTime now) { holders_[process] = now + kWatched; }

  // Returns the widest set of processes that the CPU budgets now allow searching for O_PATH descriptors.
  Scope Affordable(SteadyTime now) {
    std::erase_if(holders_, [now](const auto& holder) { return now > holder.second; });
    if (now >= all_at_) return Scope::kAll;
    if (now >= suspects_at_) return Scope::kSuspects;
    return holders_.empty() ? Scope::kNone : Scope::kHolders;
  }
  // Returns the time from which the CPU budget allows searching all processes in /proc again.
  SteadyTime all_at() const { return all_at_; }

  // Returns the ids of the processes and threads to search for `scope`, which must not be kAll. `newest` is the last
  // process id that the kernel has assigned. Most new ids are those of threads, which share the descriptors of their
  // process, so only those are taken for which `is_process` is true.
  std::vector<uint32_t> Of(Scope scope, uint32_t newest, SteadyTime now, bool (*is_process)(uint32_t)) const {
    std::vector<uint32_t> ids;
    ids.reserve(holders_.size());
    for (const auto& [process, until] : holders_) ids.push_back(process);
    if (scope != Scope::kSuspects) return ids;
    for (const Asker& asker : askers_) {
      if (now <= asker.until) ids.push_back(asker.thread);
    }
    // Add the recently started processes: the pids assigned since `newest_searched_`, at most kMaxNew. Pids wrap
    // around, so `newest` may be the lower of the two.
    for (uint32_t id = newest; id != newest_searched_ && id > 0 && newest - id < kMaxNew; --id) {
      if (is_process(id)) ids.push_back(id);
    }
    std::ranges::sort(ids);
    ids.erase(std::ranges::unique(ids).begin(), ids.end());
    return ids;
  }

  // Charges `work`, the CPU time of a search of /proc, to the budget for searches of that `scope`. `newest` is the last
  // process id that the kernel had assigned before the search began.
  void Searched(Scope scope, uint32_t newest, Duration work, SteadyTime now) {
    if (scope < Scope::kSuspects) return;
    SteadyTime& next = scope == Scope::kAll ? all_at_ : suspects_at_;
    next = std::max(next, now - kBurst) + work * kTimePerWork;
    // A process that is still starting may open its first O_PATH descriptor just after this search of /proc. So a
    // process counts as new, and partial searches include it, until the second full search after its start.
    if (scope == Scope::kAll) newest_searched_ = std::exchange(newest_last_time_, newest);
  }

 private:
  // Full and partial searches of /proc each have a CPU budget: a burst of 20 ms, then 1% of the elapsed time.
  static constexpr int kTimePerWork = 100;
  static constexpr Duration kBurst = kTimePerWork * 20ms;
  // How long a thread or process stays a candidate for searches after its last request or new O_PATH descriptor. It is
  // longer than the kernel caches a name, since opening a cached name sends no request.
  static constexpr Duration kWatched = 10s;
  static constexpr uint32_t kMaxNew = 256;

  struct Asker {
    uint32_t thread = 0;
    SteadyTime until{};
  };

  // When the CPU budgets next allow a search of all processes (`all_at_`), and of the likely ones only
  // (`suspects_at_`).
  SteadyTime all_at_{}, suspects_at_{};
  std::array<Asker, 16> askers_{};
  // For each process that recently opened an O_PATH descriptor, the time until which every search includes it.
  std::unordered_map<uint32_t, SteadyTime> holders_;
  uint32_t newest_searched_ = 0, newest_last_time_ = 0;
};

}  // namespace shoal::fuse

// PathWalks: recognises a path walk that the kernel repeats after ESTALE.
#pragma once

#include <chrono>
#include <cstdint>
#include <unordered_map>

#include "fuse/proc/system_call.h"

namespace shoal::fuse {

// A thread that waits for a lookup, and the system call in which it does. A plain value.
struct Walker {
  uint32_t thread = 0;
  SystemCall call;
};

// Remembers the system calls whose path walk has reached a directory that another mount moved. A thread's later lookup
// counts as part of the same call if it comes within kLongest and the call may have the same arguments. Owner:
// DirectoryMoves; on the mount's loop.
class PathWalks {
 public:
  enum class State {
    kNew,
    kTried,    // the kernel was asked to move a directory's dentry during this walk
    kRefused,  // the kernel could not move a dentry, so the walk may have used up its one retry
  };

  // StateOf returns the state of the walker's system call. Meets records that this call has reached a moved directory.
  State StateOf(const Walker& walker) const {
    const auto walk = walks_.find(walker.thread);
    if (walk == walks_.end() || walk->second.IsOver()) return State::kNew;
    return walker.call.MayBe(walk->second.call) ? walk->second.state : State::kNew;
  }
  void Meets(const Walker& walker, uint64_t directory) {
    std::erase_if(walks_, [](const auto& one) { return one.second.IsOver(); });
    walks_[walker.thread] = {walker.call, directory, State::kTried, std::chrono::steady_clock::now()};
  }
  // Records that `thread` has sent a request that no path walk sends. Thread 0 stands for many, so it proves nothing.
  void Ended(uint32_t thread) {
    if (thread != 0 && !walks_.empty()) walks_.erase(thread);
  }
  // Returns the moved directory that the thread's path walk reached last. Requires that its state is not kNew.
  uint64_t LastMet(uint32_t thread) const { return walks_.at(thread).directory; }
  // Marks as kRefused all path walks whose last moved directory is `directory`.
  void Refused(uint64_t directory) {
    for (auto& [thread, walk] : walks_) {
      if (walk.directory == directory) walk.state = State::kRefused;
    }
  }

 private:
  static constexpr auto kLongest = std::chrono::seconds(10);

  struct Walk {
    SystemCall call;
    uint64_t directory = 0;
    State state = State::kNew;
    std::chrono::steady_clock::time_point at;
    bool IsOver() const { return std::chrono::steady_clock::now() - at > kLongest; }
  };
  std::unordered_map<uint32_t, Walk> walks_;  // by thread
};

}  // namespace shoal::fuse

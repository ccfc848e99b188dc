// PathWalks: recognises a path walk that the kernel repeats after ESTALE.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <unordered_map>

#include "fuse/base/creds.h"

namespace shoal::fuse {

// How the system call of a thread is found out. Tests replace it.
struct SystemCalls {
  std::string (*read)(uint32_t thread) = ReadSystemCall;
  bool (*may_be_renaming)(uint32_t thread) = MayBeRenaming;
};

// Remembers the system calls that have met a moved directory. A thread's next call counts as the same one if it comes
// soon and has the same arguments. Owner: DirectoryMoves; on the mount's loop. No errors.
class PathWalks {
 public:
  enum class State {
    kNew,
    kTried,    // the kernel was asked to move a directory
    kRefused,  // it could not: the walk may have no attempt left
  };

  explicit PathWalks(SystemCalls calls) : calls_(calls) {}

  // Both are about the call that `thread` waits in.
  State StateOf(uint32_t thread) const {
    const auto walk = walks_.find(thread);
    if (walk == walks_.end() || walk->second.IsOver()) return State::kNew;
    const std::string call = calls_.read(thread);
    const bool unknown = call.starts_with("running") || walk->second.call.starts_with("running");
    return unknown || call == walk->second.call ? walk->second.state : State::kNew;
  }
  void Meets(uint32_t thread, uint64_t directory) {
    std::erase_if(walks_, [](const auto& one) { return one.second.IsOver(); });
    walks_[thread] = {calls_.read(thread), directory, State::kTried, std::chrono::steady_clock::now()};
  }
  // Only for a walk that is not new.
  uint64_t LastMet(uint32_t thread) const { return walks_.at(thread).directory; }
  // For all walks that have met it last.
  void Refused(uint64_t directory) {
    for (auto& [thread, walk] : walks_) {
      if (walk.directory == directory) walk.state = State::kRefused;
    }
  }

 private:
  static constexpr auto kLongest = std::chrono::seconds(10);

  struct Walk {
    std::string call;
    uint64_t directory = 0;
    State state = State::kNew;
    std::chrono::steady_clock::time_point at;
    bool IsOver() const { return std::chrono::steady_clock::now() - at > kLongest; }
  };
  SystemCalls calls_;
  std::unordered_map<uint32_t, Walk> walks_;  // by thread
};

}  // namespace shoal::fuse

// PathWalks: recognises a path walk that the kernel repeats after ESTALE.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <unordered_map>

#include "fuse/creds.h"

namespace shoal::fuse {

// Remembers the system calls that have met a moved directory. A thread's next call counts as the same one if it comes
// soon and has the same arguments. Owner: KernelCaches; on the mount's loop. No errors.
class PathWalks {
 public:
  enum class State {
    kNew,
    kTried,    // the kernel was asked to move a directory
    kRefused,  // it could not: the walk may have no attempt left
  };

  // Both are about the call that `thread` waits in.
  State StateOf(uint32_t thread) const {
    const auto walk = walks_.find(thread);
    if (walk == walks_.end() || walk->second.IsOver() || walk->second.call != ReadSystemCall(thread))
      return State::kNew;
    return walk->second.state;
  }
  void Note(uint32_t thread, State state) {
    std::erase_if(walks_, [](const auto& one) { return one.second.IsOver(); });
    walks_[thread] = {ReadSystemCall(thread), state, std::chrono::steady_clock::now()};
  }

 private:
  static constexpr auto kLongest = std::chrono::seconds(10);

  struct Walk {
    std::string call;
    State state = State::kNew;
    std::chrono::steady_clock::time_point at;
    bool IsOver() const { return std::chrono::steady_clock::now() - at > kLongest; }
  };
  std::unordered_map<uint32_t, Walk> walks_;  // by thread
};

}  // namespace shoal::fuse

// FreeSpace: what this client knows of the room on the chunkservers.
#pragma once

#include <chrono>
#include <cstdint>

#include "common/base/result.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Written bytes may be gathered, and their writer be told that all is well, only while it is sure that they will find
// room: the metaserver says so, and says at once when it is so no longer. Else a write waits until the chunkservers
// have its bytes, and gives their answer. Owner: Core; lives on the engine's loop. No errors.
class FreeSpace {
 public:
  // There is room for all that clients write until they hear otherwise.
  bool IsPlenty() const { return plenty_; }
  void Hear(bool plenty) {
    plenty_ = plenty;
    hears_changes_ = true;
  }
  // An answer to an open said it: the only way for metaservers that do not tell of changes, and an old word of others.
  void HearOnOpen(bool plenty) {
    if (!hears_changes_) plenty_ = plenty;
  }

  // This client has deleted so many bytes. The chunkservers take a moment to do so, and a write that finds them full
  // waits for that.
  void GiveBack(uint64_t bytes) {
    if (bytes >= kWorthWaiting) coming_until_ = std::chrono::steady_clock::now() + kDeletion;
  }
  bool IsComing() const { return std::chrono::steady_clock::now() < coming_until_; }

  // Whether a write was refused for want of space.
  static bool Refuses(ErrorCode code) { return code == ErrorCode::kNoSpace; }

 private:
  static constexpr Duration kDeletion = 4s;
  static constexpr uint64_t kWorthWaiting = 1 << 20;
  bool plenty_ = false;
  bool hears_changes_ = false;
  SteadyTime coming_until_{};
};

}  // namespace shoal::client

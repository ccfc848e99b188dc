// FreeSpace: what this client knows about the free space on the chunkservers.
#pragma once

#include <chrono>
#include <cstdint>

#include "common/base/result.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Tracks whether the cluster has enough free space for writes to be buffered, and acknowledged before they are sent.
// The metaserver decides that, and notifies the client of each change. When space is short, each write waits for the
// chunkservers and returns their result. Owner: Core; used on the engine's event loop.
class FreeSpace {
 public:
  // Returns whether the metaserver has reported enough free space for clients to buffer their writes.
  bool IsPlenty() const { return plenty_; }
  void Hear(bool plenty) {
    plenty_ = plenty;
    hears_changes_ = true;
  }
  // Stores whether there is enough free space to buffer writes, as the reply to an open reports it. That reply can
  // precede the first notification. Does nothing once the metaserver has sent a notification (Hear), which may be more
  // recent.
  void HearOnOpen(bool plenty) {
    if (!hears_changes_) plenty_ = plenty;
  }

  // Notes that this client has deleted `bytes` of data. The chunkservers take a moment to free it, so after a large
  // deletion IsComing is true for a few seconds, and a write that finds them full waits instead of failing.
  void GiveBack(uint64_t bytes) {
    if (bytes >= kWorthWaiting) coming_until_ = std::chrono::steady_clock::now() + kDeletion;
  }
  bool IsComing() const { return std::chrono::steady_clock::now() < coming_until_; }

  // Returns whether `code` means that a write was refused for lack of space.
  static bool Refuses(ErrorCode code) { return code == ErrorCode::kNoSpace; }

 private:
  static constexpr Duration kDeletion = 4s;
  static constexpr uint64_t kWorthWaiting = 1 << 20;
  bool plenty_ = false;
  bool hears_changes_ = false;
  SteadyTime coming_until_{};
};

}  // namespace shoal::client

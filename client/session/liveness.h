// Liveness: when the metaserver was last heard of, and how long that lets a client trust its caches.
#pragma once

#include <algorithm>

#include "client/session/round_trip.h"
#include "common/base/clock.h"
#include "common/base/limits.h"

namespace shoal::client {

// An answer proves only that the session was alive when its request was sent, so that is the time which counts.
// Owner: MetaLink. No errors.
class Liveness {
 public:
  // The answer to what was sent at `asked`.
  void Heard(BootTime asked, BootTime now) {
    heard_ = std::max(heard_, asked);
    trip_.Hear(now - asked, now);
  }
  // The answer to OPEN_SESSION. `timeout`: the session's; 0: as before.
  void Opened(BootTime asked, BootTime now, Duration timeout, bool standbys) {
    heard_ = std::max(heard_, std::min<BootTime>(asked, now - 1s));
    brief_trust_ |= standbys;
    if (timeout != Duration{0}) timeout_ = timeout;
  }

  // Nothing was heard for so long that the session may end any moment, or a standby may let others change what is
  // cached here.
  bool IsSilent(BootTime now) const {
    return now - heard_ > std::min(UsualTrust(timeout_), brief_trust_ ? kBriefTrust : Duration::max());
  }
  // Otherwise the metaserver may have given up waiting for an answer about a lease on names.
  bool IsRecent(BootTime now) const { return now - heard_ < kNamesTerm / 2; }
  // A round trip takes longer than most of what programs do between two questions.
  bool IsFar() const { return trip_.shortest() >= kFar; }
  // It takes less than reading a few small files from memory.
  bool IsNear() const { return trip_.shortest() < kNear; }

  // The longest time between two signs of life.
  Duration KeepAlivePause() const { return std::min(timeout_ / 3, brief_trust_ ? brief_pause_ : Duration::max()); }
  // A crowd sends them more rarely.
  void SetJitter(Duration jitter) { brief_pause_ = std::min(kBriefPause + jitter / 2, kBriefTrust / 2); }
  bool brief_trust() const { return brief_trust_; }

 private:
  static constexpr Duration kFar = 2ms;
  static constexpr std::chrono::microseconds kNear{400};
  static constexpr Duration kBriefPause = 500ms;  // caches outlast the usual take-over

  BootTime heard_{};
  Duration timeout_ = kSessionTimeout;
  Duration brief_pause_ = kBriefPause;
  bool brief_trust_ = false;  // for good, once there were standbys: the metaserver counts on it
  RoundTrip trip_;
};

}  // namespace shoal::client

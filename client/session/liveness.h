// Liveness: tracks when the metaserver last answered, and so how long the client may trust its caches.
#pragma once

#include <algorithm>

#include "client/session/round_trip.h"
#include "common/base/clock.h"
#include "common/base/limits.h"

namespace shoal::client {

// Tracks the last time at which the session was known to be alive. That is when the latest answered request was sent,
// not when its reply arrived, since a reply proves no more. Owner: MetaLink.
class Liveness {
 public:
  // Records that a request sent at `asked` was answered at `now`.
  void Heard(BootTime asked, BootTime now) {
    heard_ = std::max(heard_, asked);
    trip_.Hear(now - asked, now);
  }
  // Records the reply to OPEN_SESSION. `timeout` is the session's timeout, or 0 to keep the previous value. `standbys`
  // says that the cluster has standby metaservers.
  void Opened(BootTime asked, BootTime now, Duration timeout, bool standbys) {
    heard_ = std::max(heard_, std::min<BootTime>(asked, now - 1s));
    brief_trust_ |= standbys;
    if (timeout != Duration{0}) timeout_ = timeout;
  }

  // Returns true if the metaserver has been silent too long for the caches to be trusted: the session may expire at any
  // moment, or a standby may have taken over and let others change what is cached here.
  bool IsSilent(BootTime now) const {
    return now - heard_ > std::min(UsualTrust(timeout_), brief_trust_ ? kBriefTrust : Duration::max());
  }
  // Returns whether the metaserver answered recently enough for the client to create and remove names asynchronously,
  // under an exclusive lease on their directory. A silent holder of such a lease keeps other clients from reading the
  // names only for kNamesTerm.
  bool IsRecent(BootTime now) const { return now - heard_ < kNamesTerm / 2; }
  // Returns whether the round trip to the metaserver takes at least 2 ms, which is longer than a program usually
  // computes between two file system calls.
  bool IsFar() const { return trip_.shortest() >= kFar; }
  // Returns whether the round trip to the metaserver takes under 400 us, which is less time than a program needs to
  // read a few small cached files. Also returns true until the round trip has been measured.
  bool IsNear() const { return trip_.shortest() < kNear; }

  // Returns the longest pause between two KEEP_ALIVE requests.
  Duration KeepAlivePause() const { return std::min(timeout_ / 3, brief_trust_ ? brief_pause_ : Duration::max()); }
  // Lengthens the pause between KEEP_ALIVEs in a cluster with standby metaservers by half of `jitter`, up to a limit.
  // `jitter` comes from the metaserver, and grows with the number of clients.
  void SetJitter(Duration jitter) { brief_pause_ = std::min(kBriefPause + jitter / 2, kBriefTrust / 2); }
  bool brief_trust() const { return brief_trust_; }

 private:
  static constexpr Duration kFar = 2ms;
  static constexpr std::chrono::microseconds kNear{400};
  // The pause between KEEP_ALIVEs if there are standby metaservers. It is short enough that the client's caches stay
  // valid through a typical failover.
  static constexpr Duration kBriefPause = 500ms;

  BootTime heard_{};
  Duration timeout_ = kSessionTimeout;
  Duration brief_pause_ = kBriefPause;
  // Whether caches are trusted for only kBriefTrust after the last answered request was sent. Set once the cluster has
  // had standby metaservers, and never cleared, since the metaserver relies on it.
  bool brief_trust_ = false;
  RoundTrip trip_;
};

}  // namespace shoal::client

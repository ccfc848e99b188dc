// Contention: decides, by counting, whether several clients are changing a directory's names by turns.
#pragma once

#include <algorithm>
#include <cstdint>

#include "common/base/ids.h"

namespace shoal::meta {

// What has lately happened in one directory. While it is contended, a shared lease would be recalled before it had
// saved a request, so clients get path leases instead (leases.h). A plain value; the counts affect only speed.
struct Contention {
  static constexpr uint8_t kTurns = 3;        // this many changers in a row, each unlike the last, begin contention
  static constexpr uint8_t kLoneChanges = 8;  // this many changes by one client, with no other visitor, end it
  static constexpr uint8_t kQuietReads = 16;  // and so do this many reads without a change

  SessionId changer{};  // the client that changed the directory last
  uint8_t turns = 0, lone_changes = 0, quiet_reads = 0;

  constexpr bool contended() const { return turns == kTurns; }

  [[nodiscard]] constexpr Contention AfterChange(SessionId session) const {
    if (session != changer) return {session, std::min<uint8_t>(turns + 1, kTurns), 1};
    if (lone_changes + 1 >= kLoneChanges) return {session, 1, kLoneChanges};
    return {session, turns, static_cast<uint8_t>(lone_changes + 1)};
  }
  [[nodiscard]] constexpr Contention AfterRead(SessionId session) const {
    if (quiet_reads + 1 >= kQuietReads) return {};
    return {changer, turns, session == changer ? lone_changes : uint8_t{0}, static_cast<uint8_t>(quiet_reads + 1)};
  }
};

}  // namespace shoal::meta

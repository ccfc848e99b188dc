// Backoff: a pause between tries that doubles.
#pragma once

#include <algorithm>

#include "common/base/event_loop.h"

namespace shoal {

// The shortest and longest pause of an exponential backoff.
struct Backoff {
  Duration first, longest;

  // Returns the next pause: twice `last`, within the bounds. Pass zero after a success, to start again at `first`.
  constexpr Duration After(Duration last) const { return std::clamp(last * 2, first, longest); }
};

}  // namespace shoal

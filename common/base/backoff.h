// Backoff: a pause between tries that doubles.
#pragma once

#include <algorithm>

#include "common/base/event_loop.h"

namespace shoal {

// The bounds of the pause. A plain value.
struct Backoff {
  Duration first, longest;

  // The pause that follows `last`, which is zero after a success.
  constexpr Duration After(Duration last) const { return std::clamp(last * 2, first, longest); }
};

}  // namespace shoal

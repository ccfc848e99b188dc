// Points in time as people type them, for every command.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/result.h"

namespace shoal::cli {

// What the time is for. That decides the meaning of a few forms.
enum class TimeUse {
  // undelete and undo: "2h" is two hours ago, a day is its start, "friday" the last one, and "14:30" is today.
  kPast,
  // events: as kPast, but "90" is 90 seconds ago, fractions of a second are dropped, "2026-11-31" is 1 December, and
  // no time is out of range.
  kEvents,
  // A key's expiry: "2h" is two hours ahead, a day is its end, and months and years are the calendar's. It must lie in
  // the future. "3m", "friday" and "14:30" are refused as ambiguous.
  kExpiry,
};

// Nanoseconds since 1970. Every use takes "2027-06-30", "30.6.2027", "June 30, 2027 6 pm", "tomorrow" and RFC 3339, in
// this machine's time zone unless the text names one. kInvalidArgument says how to write it.
Result<int64_t> ParseTime(const std::string& text, TimeUse use, int64_t now_ns);

}  // namespace shoal::cli

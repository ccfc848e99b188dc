// Parses the dates and times that users give to commands.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/result.h"

namespace shoal::cli {

// The purpose of a time argument, which decides how ambiguous forms are read.
enum class TimeUse {
  // A past time, as for undelete and undo: "2h" is two hours ago, a date means the start of that day, "friday" is last
  // Friday, and "14:30" is today.
  kPast,
  // For `shoal events`: like kPast, except that "90" is 90 seconds ago, and no time is rejected as out of range.
  kEvents,
  // The expiry time of a client key: "2h" is two hours ahead, a date means the end of that day, and months and years
  // follow the calendar. The time must lie in the future. "3m", "friday" and "14:30" are refused as ambiguous.
  kExpiry,
};

// Parses `text`, and returns nanoseconds since 1970. Every TimeUse accepts "2027-06-30", "30.6.2027", "June 30, 2027 6
// pm", "tomorrow" and RFC 3339, in this machine's time zone unless the text names one. Fails with kInvalidArgument and
// a message that shows valid forms.
Result<int64_t> ParseTime(const std::string& text, TimeUse use, int64_t now_ns);

}  // namespace shoal::cli

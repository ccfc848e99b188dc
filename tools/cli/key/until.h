// Dates, and moments in the future, as people write them.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/result.h"

namespace shoal::cli {

// "2027-06-30" (to the end of that day), "30.6.2027", "30 June 2027", "June 30, 2027 18:00", "90d", "in 2 weeks",
// "tomorrow": nanoseconds since 1970, by this machine's time zone. kInvalidArgument: it is none, or it is over, or it
// has two readings, which the message names.
Result<int64_t> ParseUntil(const std::string& text, int64_t now_ns);

// Only the forms that name a day, and "yesterday": seconds since 1970. A day without a time means its start.
Result<int64_t> ParseDateAndTime(const std::string& text, int64_t now_ns);

}  // namespace shoal::cli

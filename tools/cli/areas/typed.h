// Parses and formats limits, periods, users and groups as people type them. Bad input gives kInvalidArgument, with a
// message that shows a valid form.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

#include "common/base/result.h"
#include "common/report/user_name.h"

namespace shoal::cli {

// Parses a size as ParseSize does. Returns kNoLimit for "unlimited".
Result<uint64_t> ParseSizeLimit(const std::string& text);
// Parses a count such as "1000000", "1,000,000", "1M", "2.5 million" or "50k". Suffixes are powers of 1000. Returns
// kNoLimit for "unlimited".
Result<uint64_t> ParseCountLimit(const std::string& text);

// Parses a duration as ParseDuration does, and also words such as "hour", "a week" and "daily". A number must have a
// unit. The result is rounded to seconds, and must be between 1 second and 100 years.
Result<std::chrono::seconds> ParsePeriod(const std::string& text);
// Formats a period exactly, without rounding, as in "1d12h30s".
std::string FormatPeriod(std::chrono::seconds period);

// Returns the uid for a user name that this machine knows, or for a number. "+1000" is always read as a number.
Result<uint32_t> ParseUser(const std::string& text);
// Convert between group names and gids, as ParseUser and UserName do for users.
Result<uint32_t> ParseGroup(const std::string& text);
std::string GroupName(uint32_t gid);

}  // namespace shoal::cli

// Limits, periods, users and groups as people type them. Errors: kInvalidArgument, with a way to write it.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

#include "common/base/result.h"

namespace shoal::cli {

// As ParseSize; "unlimited" is kNoLimit.
Result<uint64_t> ParseSizeLimit(const std::string& text);
// "1000000", "1,000,000", "1M", "2.5 million", "50k": powers of 1000. "unlimited" is kNoLimit.
Result<uint64_t> ParseCountLimit(const std::string& text);

// As ParseDuration, also "hour", "a week", "daily". Whole seconds, up to 100 years. A number needs its unit.
Result<std::chrono::seconds> ParsePeriod(const std::string& text);
// "1d12h30s": nothing is rounded away.
std::string FormatPeriod(std::chrono::seconds period);

// A name that this machine knows, or a number; "+1000" is always the number.
Result<uint32_t> ParseUser(const std::string& text);
// As this machine calls the user, and so a mount shows it; else the number. One thread.
std::string UserName(uint32_t uid);
// The same two for groups.
Result<uint32_t> ParseGroup(const std::string& text);
std::string GroupName(uint32_t gid);

}  // namespace shoal::cli

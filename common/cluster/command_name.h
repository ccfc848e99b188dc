// How a run of the `shoal` command names itself to servers: they keep no story of each.
#pragma once

#include <unistd.h>

#include <string>
#include <string_view>

namespace shoal {

inline constexpr std::string_view kCommandPrefix = "shoal ";

// "shoal df (process 7)".
inline std::string CommandName(const std::string& verb) {
  return std::string(kCommandPrefix) + verb + " (process " + std::to_string(::getpid()) + ")";
}
inline bool IsCommandName(std::string_view name) { return name.starts_with(kCommandPrefix); }

}  // namespace shoal

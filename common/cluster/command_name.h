// The client name that a `shoal` command gives to servers. They recognize it, and keep no history of such short-lived
// clients.
#pragma once

#include <unistd.h>

#include <string>
#include <string_view>

namespace shoal {

inline constexpr std::string_view kCommandPrefix = "shoal ";

// Returns a client name such as "shoal df (process 7)".
inline std::string CommandName(const std::string& verb) {
  return std::string(kCommandPrefix) + verb + " (process " + std::to_string(::getpid()) + ")";
}
inline bool IsCommandName(std::string_view name) { return name.starts_with(kCommandPrefix); }

}  // namespace shoal

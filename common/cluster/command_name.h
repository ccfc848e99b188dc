// The client name that a `shoal` command gives to servers. The metaserver recognizes it, and records no events when the
// sessions of such short-lived clients open and close.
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

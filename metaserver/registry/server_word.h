// How a printed command names a chunkserver.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "common/base/printable.h"

namespace shoal::meta {

// Returns a shell-quoted argument that identifies exactly this server in a command (see ServerRegistry::FindNamed): its
// name, or its number if the name is ambiguous. `names`: the names of all servers.
inline std::string ServerWord(uint32_t id, const std::string& name, const std::vector<std::string>& names) {
  const bool plain = !name.empty() && !name.starts_with('-') && name.find(":/") == std::string::npos;
  if (plain && std::ranges::count(names, name) <= 1) return Quoted(name);
  std::string number = std::to_string(id);
  // Commands look up an argument as a name first, so add leading zeros until the number is no server's name.
  while (std::ranges::count(names, number) > 0) number.insert(0, "0");
  return number;
}

}  // namespace shoal::meta

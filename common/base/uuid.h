// UUIDs, which identify clusters and servers.
#pragma once

#include <string>

namespace shoal {

// Returns a new random UUID (version 4, RFC 9562) as text.
std::string RandomUuid();

}  // namespace shoal

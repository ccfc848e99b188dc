// UUIDs: what clusters and servers are told apart by.
#pragma once

#include <string>

namespace shoal {

// A new one of version 4 (RFC 9562): random, in its text form.
std::string RandomUuid();

}  // namespace shoal

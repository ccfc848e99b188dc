// LeaseMode: what a session may cache of an inode.
#pragma once

#include <cstdint>

namespace shoal {

enum class LeaseMode : uint8_t { kNone = 0, kShared = 1, kExclusive = 2 };  // as pb::Attr.lease

}  // namespace shoal

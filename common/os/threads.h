// What the kernel tells about other processes' threads without /proc, whose files can block their reader.
#pragma once

#include <cstdint>

namespace shoal {

// Returns whether `thread` exists, and is the main thread of its process, which then has the same id.
bool IsMainThread(uint32_t thread);

}  // namespace shoal

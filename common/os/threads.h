// Information from /proc about other processes' threads.
#pragma once

#include <cstdint>

namespace shoal {

// Returns the id of the process to which `thread` belongs, or 0 if the thread is gone.
uint32_t ProcessOf(uint32_t thread);

}  // namespace shoal

// What the system tells of other processes' threads.
#pragma once

#include <cstdint>

namespace shoal {

// The process to which the thread belongs; 0: it is gone.
uint32_t ProcessOf(uint32_t thread);

}  // namespace shoal

// How many files and connections this process may have open.
#pragma once

#include <cstddef>

namespace shoal {

inline constexpr size_t kDescriptors = 65536;  // the limit on open files that a server or a mount asks for

// Raises the soft limit on open files to `wanted`, as far as the hard limit allows. Returns the resulting limit.
size_t AllowDescriptors(size_t wanted);

}  // namespace shoal

// How many files and connections this process may have open.
#pragma once

#include <cstddef>

namespace shoal {

inline constexpr size_t kDescriptors = 65536;  // what a server asks for

// Has the limit raised to `wanted`, as far as the system allows; says what it is now.
size_t AllowDescriptors(size_t wanted);

}  // namespace shoal

// SharedMapping: how a process maps a file.
#pragma once

namespace shoal::fuse {

// The most that a process's shared mappings of a file allow, in rising order.
enum class SharedMapping { kNone, kReadOnly, kWritable };

}  // namespace shoal::fuse

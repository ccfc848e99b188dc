// Reads how a process is related to others. These functions block, so call them through ProcessReader.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace shoal::fuse {

// A process, and the inode numbers of the files that it has open on one file system.
struct Relative {
  uint32_t process = 0;
  std::optional<std::set<uint64_t>> files;  // none: this user may not see its descriptors
};
// A process, its parent, and so on.
using Lineage = std::vector<Relative>;

// Returns the lineage of `process`, which is empty if that is gone. `device` is the file system's "MAJOR:MINOR".
Lineage ReadLineage(uint32_t process, const std::string& device);
// Returns the descendants of `process`, or nullopt if there are more than `most`. Returns none on a kernel that was
// built without CONFIG_PROC_CHILDREN.
std::optional<std::vector<uint32_t>> ReadDescendants(uint32_t process, size_t most);

}  // namespace shoal::fuse

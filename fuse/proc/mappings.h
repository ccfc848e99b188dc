// Finds out whether a process maps a file. FUSE is not told of mappings.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace shoal::fuse {

// How a process maps a file with MAP_SHARED. The later, the more likely it has stored into the file.
enum class SharedMapping { kNone, kReadOnly, kUnknown, kWritable };

// Returns the most permissive shared mapping of the file `inode` that the /proc/PID/maps text `maps` lists. `device` is
// "MAJOR:MINOR", in decimal.
SharedMapping SharedMappingIn(std::string_view maps, const std::string& device, uint64_t inode);

// The outcome of one search of a process's mappings. A plain value.
struct MappingSearch {
  SharedMapping found = SharedMapping::kUnknown;
  bool gone = false;   // there is no such process, and so `found` is kNone
  size_t exceeds = 0;  // if not 0, the search gave up because the list of mappings is longer than this many bytes
  std::string faults;  // the process's start time and counts of page faults before the search; empty if unknown
};

// Searches the mappings of `process` for the file `inode`, and reads at most about `budget` bytes of their list. Finds
// kUnknown if the list is longer or can't be read, or if `process` is 0. It blocks, so call it through ProcessReader.
//
// `last` is the previous search for this process and file, if there was one. It is returned again if the process has
// had no page fault since, because the first store into a new mapping is one.
MappingSearch SearchMappings(uint32_t process, const std::string& device, uint64_t inode, size_t budget = SIZE_MAX,
                             const MappingSearch& last = {});

}  // namespace shoal::fuse

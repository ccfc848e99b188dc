// Finds the files that the kernel holds without having opened them. FUSE hears of none of these.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/base/ids.h"

namespace shoal::fuse {

// A file that is held in one of those ways. Nobody owns it.
struct FilePin {
  InodeId file;
  uint32_t owner = 0, group = 0;  // of the file
  uint32_t holder = 0;            // a process that can use it
  bool is_link = false;           // a symbolic one
};

// Both search `processes`, which are given as "/proc/PID", as far as this user may inspect them. They give regular
// files and symbolic links of the file system with this device number, some perhaps twice. They block, and may wait for
// the answers of any mount.

// The files that are the source of a bind mount. `own_table`: whether to search the mounts that this process sees.
std::vector<FilePin> FindBoundFiles(const std::string& device, const std::vector<std::string>& processes,
                                    bool own_table);
// The files behind descriptors that were opened with O_PATH. kLowest: among the first 168 of each process.
enum class Descriptors { kAll, kLowest };
std::vector<FilePin> FindPathDescriptors(const std::string& device, const std::vector<std::string>& processes,
                                         Descriptors which);

// The id that the kernel has last given to a process or thread in this pid namespace. 0: it doesn't tell.
uint32_t NewestProcessId();

}  // namespace shoal::fuse

// Finds files that a bind mount or an O_PATH descriptor keeps in use. FUSE gets no open request for either.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/base/ids.h"

namespace shoal::fuse {

// A file that a bind mount or an O_PATH descriptor keeps in use.
struct FilePin {
  InodeId file;
  uint32_t owner = 0, group = 0;  // of the file
  uint32_t holder = 0;            // id of a process that has the descriptor or sees the bind mount
  bool is_link = false;           // the file is a symbolic link
};

// FindBoundFiles and FindPathDescriptors search those of `processes` (given as "/proc/PID") that this user may inspect.
// They return regular files and symbolic links on the file system with the number `device`, possibly with duplicates.
// They block, and may wait for replies from any FUSE mount.

// Returns the files that are the source of a bind mount. `own_table` says whether to also search the mount table of the
// calling process.
std::vector<FilePin> FindBoundFiles(const std::string& device, const std::vector<std::string>& processes,
                                    bool own_table);
// FindPathDescriptors returns the files that are open with O_PATH. With kLowest, it checks only the first 168
// descriptors of each process.
enum class Descriptors { kAll, kLowest };
std::vector<FilePin> FindPathDescriptors(const std::string& device, const std::vector<std::string>& processes,
                                         Descriptors which);

// Returns the id that the kernel has most recently given to a process or thread in this pid namespace, or 0 if it can't
// be read.
uint32_t NewestProcessId();

}  // namespace shoal::fuse

// Scratch: the directory in which `shoal bench` works, and the space that it may use.
#pragma once

#include "tools/cli/command.h"

namespace shoal::cli::bench {

// A plain value. Who makes one calls Remove.
struct Scratch {
  std::string path;  // absolute
  uint32_t mount_pid = 0;
  uint64_t free_bytes = 0;  // at the start

  // A new directory in `parent`, which must be on a Shoal mount and allow for `least_bytes`.
  static std::expected<Scratch, Failure> Make(const std::string& parent, uint64_t least_bytes);
  uint64_t allowed_bytes() const { return free_bytes / kPartOfFree; }
  // Half of the free space has gone: others write too, or this directory has more copies than statvfs(3) counts with.
  bool SpaceRunsOut() const;
  // With all that is in it.
  Status Remove() const;

  static constexpr uint64_t kPartOfFree = 10;
};

// With the next step.
Failure Explained(const Error& error);

}  // namespace shoal::cli::bench

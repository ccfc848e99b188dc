// Scratch: the directory in which `shoal bench` works, and the space that it may use.
#pragma once

#include "tools/cli/command.h"

namespace shoal::cli::bench {

// The temporary directory of `shoal bench`. It is not removed automatically: the caller of Make must call Remove.
struct Scratch {
  std::string path;  // absolute
  uint32_t mount_pid = 0;
  uint64_t free_bytes = 0;  // free space when the directory was created

  // Creates a new directory in `parent`. Fails unless `parent` is on a Shoal mount, and the share of the free space
  // that the benchmark may use (allowed_bytes) is at least `least_bytes`.
  static std::expected<Scratch, Failure> Make(const std::string& parent, uint64_t least_bytes);
  uint64_t allowed_bytes() const { return free_bytes / kPartOfFree; }
  // Returns true if half of the initial free space is gone. The benchmark writes at most a tenth of it, so either other
  // programs are writing too, or files here get more replicas than the free space reported by statvfs(3) assumes.
  bool SpaceRunsOut() const;
  // Removes the directory and everything in it.
  Status Remove() const;

  static constexpr uint64_t kPartOfFree = 10;
};

// Returns `error` as a Failure, with advice on what the user should do next.
Failure Explained(const Error& error);

}  // namespace shoal::cli::bench

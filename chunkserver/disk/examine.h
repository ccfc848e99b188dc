// What is in a data directory before its disk is made.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "chunkserver/replica/identity.h"
#include "common/os/files.h"

namespace shoal {

// A directory that is locked, and either empty or a data directory. A plain value.
struct Examined {
  std::unique_ptr<DiskFile> lock;
  std::optional<DirectoryIdentity> identity;  // none: it is empty
  std::string repair;                         // not empty: the file does not say `identity`, and why; for the operator
  uint64_t disk = 0, mark = 0;                // of its history; 0: it has none
};

// Changes nothing but the lock file. Errors name the directory and say what to do. kBusy: somebody has it locked.
// kNotSupported: it is of a newer version.
Result<Examined> Examine(Files& files, const std::string& path);
// kNotEmpty if there are some.
Status RequireNoReplicas(Files& files, const std::string& path);

}  // namespace shoal

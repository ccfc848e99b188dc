// Inspects a data directory before its Disk object is created.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "common/cluster/identity.h"
#include "common/os/files.h"

namespace shoal {

// The result of Examine: a locked directory that is either empty or an existing data directory.
struct Examined {
  std::unique_ptr<DiskFile> lock;
  std::optional<DirectoryIdentity> identity;  // unset if the directory is empty
  // If not empty, the identity file must be rewritten from `identity`, and this tells the operator why.
  std::string repair;
  // The directory's id and its write progress counter, from DIR/history; 0 if that file is unusable.
  uint64_t disk = 0, mark = 0;
};

// Locks and inspects the directory at `path`, changing nothing except the lock file. Error messages name the directory.
// Returns kBusy if it is already locked, and kNotSupported if its format is too new.
Result<Examined> Examine(Files& files, const std::string& path);
// Returns kNotEmpty if the directory contains replica files or pack files.
Status RequireNoReplicas(Files& files, const std::string& path);

}  // namespace shoal

// Queries a running Shoal mount for its MountInfo. Implemented in path.cc.
#pragma once

#include <memory>
#include <string>

#include "common/base/result.h"
#include "common/os/descriptor.h"
#include "fuse/ioctl.h"

namespace shoal::cli {

// Returns information on the mount that holds `file`, or null if `file` is not open or not on a Shoal mount.
std::unique_ptr<fuse::MountInfo> MountInfoOf(const Descriptor& file);

// Returns information on the mount that holds the absolute `path`. If the path can't be opened (a device, a socket, an
// unreadable file), tries the directories above it, up to `top`. Fails with kNotFound if no Shoal mount answers.
Result<std::unique_ptr<fuse::MountInfo>> AskMount(const std::string& path, const std::string& top = "/");

}  // namespace shoal::cli

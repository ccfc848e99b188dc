// What a mount says of itself (path.cc).
#pragma once

#include <memory>
#include <string>

#include "common/base/result.h"
#include "common/os/descriptor.h"
#include "fuse/ioctl.h"

namespace shoal::cli {

// Null: it is not open, or not on one of Shoal's mounts.
std::unique_ptr<fuse::MountInfo> MountInfoOf(const Descriptor& file);

// Asks the mount that an absolute path lies on. Devices, sockets and files one may not read can't be opened: then the
// nearest directory above is asked, up to `top`. kNotFound: none of Shoal's answers.
Result<std::unique_ptr<fuse::MountInfo>> AskMount(const std::string& path, const std::string& top = "/");

}  // namespace shoal::cli

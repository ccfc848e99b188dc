// PATH on the command line: shoal:/a/b, shoal://HOST[:PORT]/a/b, or a local path under a mount, which tells the cluster
// too.
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <memory>

#include "common/base/ini.h"
#include "common/daemon/server_main.h"
#include "tools/cli/areas/local_path.h"
#include "tools/cli/areas/location.h"
#include "tools/cli/ask_mount.h"
#include "tools/cli/borrow_key.h"
#include "tools/cli/cluster.h"
#include "tools/cli/files/place.h"

namespace shoal::cli {

std::unique_ptr<fuse::MountInfo> MountInfoOf(const Descriptor& file) {
  auto info = std::make_unique<fuse::MountInfo>();
  if (ioctl(file.get(), fuse::kIoctlMountInfo, info.get()) != 0 || info->magic != fuse::MountInfo::kMagic)
    return nullptr;
  return info;
}

Result<std::unique_ptr<fuse::MountInfo>> AskMount(const std::string& path, const std::string& top) {
  for (std::string at = path;; at = ParentPath(at)) {
    struct stat st;
    const bool plain = lstat(at.c_str(), &st) == 0 && (S_ISDIR(st.st_mode) || S_ISREG(st.st_mode));
    const Descriptor file(plain ? open(at.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC | O_NOFOLLOW | O_NOCTTY) : -1);
    if (auto info = MountInfoOf(file)) return info;
    if (file || !at.contains('/') || at == "/" || at == top)
      return Fail(ErrorCode::kNotFound, path + " is not under a Shoal mount");
  }
}

namespace {

// Of a local path that leads to no mount: it may be meant as one in the file system.
std::unexpected<Error> NoMount(Error error, const std::string& path) {
  if (error.code == ErrorCode::kNotFound && path.starts_with('/'))
    error.message += fmt::format(": did you mean shoal:{}?", path);
  return Fail(std::move(error));
}

}  // namespace

Failure BadPath(const Error& error) {
  return Failure::Of(error, "check the path: it is a local path under a mount, or shoal:/path with --meta HOST:PORT");
}

Result<Target> ResolvePath(const std::string& path, const Options& options, ClientSettings& settings) {
  Target target;
  target.shown = path;
  if (path.starts_with("shoal:")) {
    TRY_ASSIGN(const Place place, ParsePlace(path));
    if (!place.cluster.empty()) settings.meta = {place.cluster};
    if ((place.path + "/").contains("/../"))  // only the file system knows where it leads
      return Fail(ErrorCode::kInvalidArgument, "shoal:" + place.path + ": '..' is not supported here");
    target.path = TidyPath(place.path).substr(1);
    return target;
  }
  std::string absolute = AbsolutePath(path);
  struct stat st;
  if (lstat(absolute.c_str(), &st) != 0) return NoMount(ErrnoError(errno, path), path);
  auto info = AskMount(absolute);
  if (!info) return NoMount(std::move(info).error(), path);
  if ((*info)->snapshot != 0) {  // the number has a meaning only in that mount
    const auto location = Locate(path, {.follow = false}, options, settings);
    if (!location) return Fail(ErrorCode::kNotFound, location.error().message);
    target.path = location->path.substr(1);
    return target;
  }
  target.is_inode = true;
  target.inode = InodeId{st.st_ino};
  const std::optional<MountedPath> mounted = FindMounted(path, false).value_or(std::nullopt);
  TakeFromMount(mounted.value_or(MountedPath()), **info, options, settings);
  return target;
}

}  // namespace shoal::cli

#include "tools/cli/bench/scratch.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/statvfs.h>

#include <cerrno>
#include <filesystem>

#include "tools/cli/ask_mount.h"

namespace shoal::cli::bench {

Failure Explained(const Error& error) {
  switch (error.code) {
    case ErrorCode::kNotFound:
    case ErrorCode::kNotDirectory:
      return Failure::Of(error, "name a directory under a mount: findmnt -t fuse.shoal,fuseblk.shoal");
    case ErrorCode::kAccessDenied:
    case ErrorCode::kNotPermitted: return Failure::Of(error, "name a directory that you may read and write");
    case ErrorCode::kReadOnly:
      return Failure::Of(error, "use a mount and a key that may write, and check `shoal mode`");
    case ErrorCode::kNoSpace: return Failure::Of(error, "free some space (`shoal df`), or use fewer --jobs");
    default: return Failure::Of(error, "shoal health");
  }
}

std::expected<Scratch, Failure> Scratch::Make(const std::string& parent, uint64_t least_bytes) {
  const auto refuse = [](const Error& error) { return std::unexpected(Explained(error)); };
  std::error_code error;
  const std::filesystem::path real = std::filesystem::canonical(parent, error);
  if (error && (parent.empty() || parent.starts_with("shoal:")))
    return refuse({ErrorCode::kNotFound, "'" + parent + "' is not under a Shoal mount"});
  if (error) return refuse(ErrnoError(error.value(), parent));
  const Descriptor directory(open(real.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  struct statvfs space {};
  if (!directory || fstatvfs(directory.get(), &space) != 0) return refuse(ErrnoError(errno, parent));
  const auto info = MountInfoOf(directory);
  if (!info) return refuse({ErrorCode::kNotFound, parent + " is not under a Shoal mount"});

  Scratch scratch{real / "shoal-bench-XXXXXX", info->pid, space.f_bavail * space.f_frsize};
  if (scratch.allowed_bytes() < least_bytes) {
    return refuse(
        {ErrorCode::kNoSpace, fmt::format("{} has only {} free, and {} are needed", parent,
                                          FormatSize(scratch.free_bytes), FormatSize(least_bytes * kPartOfFree))});
  }
  const std::string what = "can't make a directory in " + parent;
  if (!mkdtemp(scratch.path.data())) return refuse(ErrnoError(errno, what));
  return scratch;
}

bool Scratch::SpaceRunsOut() const {
  struct statvfs space {};
  return statvfs(path.c_str(), &space) == 0 && space.f_bavail * space.f_frsize < free_bytes / 2;
}

Status Scratch::Remove() const {
  std::error_code error;
  do {
    std::filesystem::remove_all(path, error);
  } while (error == std::errc::interrupted);
  if (error) return Fail(ErrnoError(error.value(), "can't remove " + path));
  return {};
}

}  // namespace shoal::cli::bench

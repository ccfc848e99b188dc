#include "tools/cli/areas/local_path.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <fstream>

#include "common/os/descriptor.h"
#include "common/os/mount_info.h"

namespace shoal::cli {
namespace {

constexpr int kMostLocalLinks = 40;

Result<std::string> ReadLocalLink(const std::string& path) {
  char target[PATH_MAX];
  const ssize_t length = readlink(path.c_str(), target, sizeof target);
  if (length < 0) return Fail(ErrnoError(errno, path));
  return std::string(target, static_cast<size_t>(length));
}

// Returns the working directory's path, even if it was removed: users often run undelete from inside the removed
// directory.
Result<std::string> WorkingDirectory() {
  constexpr std::string_view kRemoved = " (deleted)";
  char here[PATH_MAX];
  if (getcwd(here, sizeof here)) return here;
  const Error why = ErrnoError(errno, "the working directory");
  const Result<std::string> last = ReadLocalLink("/proc/self/cwd");
  if (!last || !last->ends_with(kRemoved)) return Fail(why);
  return last->substr(0, last->size() - kRemoved.size());
}

// Resolves `path` like realpath(3), except that its last components need not exist.
Result<std::string> ResolveLocally(const std::string& path, bool follow) {
  std::string at = "/", rest = path;
  if (!path.starts_with('/')) {
    TRY_ASSIGN(at, WorkingDirectory());
  }
  int links = 0;
  bool in_directory = true;
  while (!rest.empty()) {
    const size_t slash = rest.find('/');
    const std::string name = rest.substr(0, slash);
    rest.erase(0, slash == rest.npos ? slash : slash + 1);
    if (name.empty() || name == ".") continue;
    if (name == "..") {
      if (!in_directory) return Fail(ErrnoError(ENOENT, path));
      at = ParentPath(at);
      continue;
    }
    const std::string next = JoinPath(at, name);
    struct stat st {};
    if (lstat(next.c_str(), &st) != 0 && errno != ENOENT && errno != ENOTDIR) return Fail(ErrnoError(errno, path));
    if (S_ISLNK(st.st_mode) && (follow || slash != rest.npos)) {
      if (++links > kMostLocalLinks) return Fail(ErrnoError(ELOOP, path));
      TRY_ASSIGN(const std::string target, ReadLocalLink(next));
      if (target.starts_with('/')) at = "/";
      rest.insert(0, target + "/");
    } else {
      at = next;
      in_directory = S_ISDIR(st.st_mode);
    }
  }
  return at;
}

// Returns the id, as in /proc/self/mountinfo, of the mount that holds `path`. Returns "" if the path does not exist, or
// is not a directory although `flags` has O_DIRECTORY.
Result<std::string> MountIdOf(const std::string& path, int flags) {
  const Descriptor opened(open(path.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC | flags));
  if (!opened && (errno == ENOENT || errno == ENOTDIR)) return "";
  if (!opened) return Fail(ErrnoError(errno, path));
  std::ifstream info("/proc/self/fdinfo/" + std::to_string(opened.get()));
  for (std::string name, value; info >> name >> value;) {
    if (name == "mnt_id:") return value;
  }
  return Fail(ErrorCode::kNotSupported, "/proc does not say on which mount " + path + " is");
}

}  // namespace

Result<std::optional<MountedPath>> FindMounted(const std::string& path, bool follow) {
  MountedPath found;
  TRY_ASSIGN(found.path, ResolveLocally(path, follow));
  std::string id;
  for (found.directory = found.path;; found.directory = ParentPath(found.directory)) {
    TRY_ASSIGN(id, MountIdOf(found.directory, O_DIRECTORY));
    if (!id.empty() || found.directory == "/") break;
  }
  TRY_ASSIGN(const std::string own, MountIdOf(found.path, 0));
  // The file is on a different mount than its directory (a bind mount covers it), so treat it as not on Shoal.
  if (!own.empty() && own != id) return std::nullopt;
  for (const MountEntry& mount : ReadMountTable()) {
    if (mount.id != id || !mount.is_shoal()) continue;
    found.mounted = mount.root;
    found.mountpoint = mount.mountpoint;
    if (PathBelow(found.mountpoint, found.directory)) return found;
  }
  return std::nullopt;
}

std::string ParentPath(const std::string& path) { return path.substr(0, std::max<size_t>(path.rfind('/'), 1)); }

std::optional<std::string> PathBelow(const std::string& directory, const std::string& path) {
  if (path == directory) return "";
  const std::string prefix = directory == "/" ? directory : directory + "/";
  if (!path.starts_with(prefix)) return std::nullopt;
  return path.substr(prefix.size());
}

std::string JoinPath(const std::string& directory, const std::string& below) {
  const bool joined = directory.empty() || below.empty() || directory.ends_with('/');
  return directory + (joined ? "" : "/") + below;
}

}  // namespace shoal::cli

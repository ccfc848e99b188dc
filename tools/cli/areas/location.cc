#include "tools/cli/areas/location.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "client/api/shared.h"
#include "common/base/ini.h"
#include "tools/cli/areas/local_path.h"
#include "tools/cli/ask_mount.h"
#include "tools/cli/borrow_key.h"
#include "tools/cli/files/place.h"

namespace shoal::cli {
namespace {

constexpr std::string_view kSnapshotsPart = "/.snapshots/";

size_t FindSnapshotsPart(const std::string& path, size_t from = 0) { return (path + "/").find(kSnapshotsPart, from); }

Location InCluster(const Place& place, ClientSettings& settings) {
  Location location;
  location.names_cluster = !place.cluster.empty();
  if (location.names_cluster) {
    settings.meta = {place.cluster};
    location.prefix = "shoal://" + place.cluster;
  }
  location.path = TidyPath(place.path);
  location.typed = location.prefix + location.path;
  return location;
}

Result<Location> UnderMount(const std::string& text, const MountedPath& local, const Options& options,
                            ClientSettings& settings) {
  // Choose a local directory whose inode number Confirm later compares with that of the same path in the cluster, to
  // detect renames. It must be above any .snapshots, since inode numbers in snapshots differ between clients.
  const std::string witness = local.directory.substr(0, FindSnapshotsPart(local.directory, local.mountpoint.size()));
  struct stat st;
  if (stat(witness.c_str(), &st) != 0) return Fail(ErrnoError(errno, text));
  TRY_ASSIGN(const auto info, AskMount(witness, local.mountpoint));
  TakeFromMount(local, *info, options, settings);
  Location location;
  location.typed = text.starts_with('-') ? "./" + text : text;
  location.names_cluster = true;
  location.mountpoint = local.mountpoint;
  const size_t below_top = info->levels_above ? std::min(local.mounted.find('/', 1), local.mounted.size()) : 0;
  location.mounted = TidyPath(info->subdir + local.mounted.substr(below_top));
  location.hides_above = settings.borrows() && std::exchange(location.mounted, "/") != "/";
  location.path = JoinPath(location.mounted, PathBelow(local.mountpoint, local.path).value_or(""));
  location.witness = JoinPath(location.mounted, PathBelow(local.mountpoint, witness).value_or(""));
  if (FindSnapshotsPart(location.mounted) == std::string::npos) location.witness_inode = st.st_ino;
  return location;
}

bool CanBeLocal(const std::string& text) {
  const std::string tidy = TidyPath(text), first = tidy.substr(0, tidy.find('/', 1));
  struct stat st;
  return !text.starts_with('/') || lstat(first.c_str(), &st) == 0 || errno != ENOENT;
}

// Returns true if the directory has a real entry named ".snapshots", which hides the virtual one. The virtual one never
// appears in listings.
FsResult<bool> ListsSnapshotsName(FileSystem& fs, const std::string& path) {
  TRY_ASSIGN(Directory directory, fs.OpenDirectory(path));
  for (;;) {
    TRY_ASSIGN(const auto entry, directory.Next());
    if (!entry || entry->name == ".snapshots") return entry.has_value();
  }
}

}  // namespace

std::string TidyPath(const std::string& path) {
  std::string tidy;
  for (size_t at = 0; at < path.size();) {
    const size_t end = std::min(path.find('/', at), path.size());
    const std::string name = path.substr(at, end - at);
    if (!name.empty() && name != ".") tidy += "/" + name;
    at = end + 1;
  }
  return tidy.empty() ? "/" : tidy;
}

std::string Location::Typed(const std::string& other) const {
  if (path.empty()) return prefix + other;
  if (const auto below = PathBelow(path, other)) return JoinPath(typed, *below);
  const auto below = PathBelow(mounted, other);
  return !mountpoint.empty() && below ? JoinPath(mountpoint, *below) : prefix + other;
}

std::string Location::Shown() const {
  const auto below = PathBelow(mounted, path);
  return Printable(typed.ends_with('.') && !mountpoint.empty() && below ? JoinPath(mountpoint, *below) : typed);
}

Location Location::At(const std::string& other) const {
  Location there = *this;
  there.path = TidyPath(other);
  there.typed = Typed(there.path);
  return there;
}

std::expected<Location, Failure> Locate(const std::string& text, PathUse use, const Options& options,
                                        ClientSettings& settings) {
  if (text.empty()) return std::unexpected(Failure::Usage("the path is empty"));
  const Result<Place> place = ParsePlace(text);
  if (!place) return std::unexpected(Failure::Usage(place.error().message));
  if (place->remote) return InCluster(*place, settings);
  const auto local = FindMounted(text, use.follow);
  if (!local) return std::unexpected(BadPath(local.error()));
  if (*local) {
    Result<Location> location = UnderMount(text, **local, options, settings);
    if (!location) return std::unexpected(BadPath(location.error()));
    return std::move(*location);
  }
  if (!use.destroys && !CanBeLocal(text)) return InCluster(*place, settings);
  std::string message = Printable(text) + " is not under a Shoal mount";
  if (text.starts_with('/')) message += fmt::format(": did you mean shoal:{}?", Printable(TidyPath(text)));
  return std::unexpected(BadPath({ErrorCode::kNotFound, message}));
}

std::expected<void, Failure> Confirm(FileSystem& fs, const Location& location) {
  if (!location.witness_inode) return {};
  const FsResult<FileInfo> found = fs.Stat(location.witness);
  if (found && found->inode == location.witness_inode) return {};
  const std::string there = Printable(location.prefix + location.witness);
  if (!found && found.error().number != ENOENT && found.error().number != ENOTDIR)
    return std::unexpected(Failure{kExitNo, found.error().code, there + ": " + found.error().message, ""});
  return std::unexpected(
      Failure::Of({ErrorCode::kStale,
                   fmt::format("{} is no longer in {}: a directory was moved, or the mount's key has another root",
                               location.Shown(), there)},
                  "name it by its new path, as shoal:/path, or mount it again"));
}

FsResult<std::string> NearestDirectory(FileSystem& fs, std::string path) {
  for (; path != "/"; path = ParentPath(path)) {
    const FsResult<FileInfo> found = fs.Stat(path);
    if (found && found->type == FileType::kDirectory) break;
    if (!found && found.error().number != ENOENT && found.error().number != ENOTDIR)
      return std::unexpected(found.error());
  }
  return path;
}

FsResult<std::string> LeaveSnapshot(FileSystem& fs, Location& location) {
  const std::string path = location.path + "/";
  for (size_t at = FindSnapshotsPart(path); at != path.npos; at = FindSnapshotsPart(path, at + 1)) {
    TRY_ASSIGN(const bool real, ListsSnapshotsName(fs, path.substr(0, at + 1)));
    if (real) continue;
    if (path.find("/../", at) != path.npos)
      return std::unexpected(FsError{EINVAL, "INVALID_ARGUMENT", "'..' is not supported after .snapshots", false});
    const size_t begin = at + kSnapshotsPart.size(), end = std::min(path.find('/', begin), path.size());
    location = location.At(path.substr(0, at) + path.substr(end));
    return path.substr(begin, end - begin);
  }
  return "";
}

}  // namespace shoal::cli

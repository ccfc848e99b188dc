#include "tools/cli/areas/versions.h"

#include <algorithm>
#include <cerrno>
#include <map>

#include "common/base/result.h"
#include "tools/cli/areas/local_path.h"

namespace shoal::cli {
namespace {

bool IsOutOfSight(const FsError& error) {
  return error.number == ENOENT || error.number == ENOTDIR || error.number == EACCES || error.number == ESTALE;
}

std::vector<std::string> DirectoriesAbove(std::string path) {
  std::vector<std::string> above;
  while (path != "/") above.push_back(path = ParentPath(path));
  std::ranges::reverse(above);
  return above;
}

}  // namespace

// As `shoal restore` does, this prefers the path from the top of a snapshot. A deeper directory may have been renamed.
FsResult<std::vector<PathVersion>> VersionsOf(FileSystem& fs, const std::string& path) {
  std::map<std::pair<FileTime, std::string>, PathVersion> found;
  for (const std::string& directory : DirectoriesAbove(path)) {
    const auto snapshots = fs.ListSnapshots(directory);
    if (!snapshots && IsOutOfSight(snapshots.error())) continue;
    TRY(snapshots);
    const std::string below = PathBelow(directory, path).value_or("");
    for (SnapshotInfo snapshot : *snapshots) {
      const std::pair key(snapshot.created, snapshot.name);
      if (found.contains(key)) continue;
      const std::string then = JoinPath(JoinPath(directory, ".snapshots/" + snapshot.name), below);
      const auto info = fs.Lstat(then);
      if (!info && IsOutOfSight(info.error())) continue;
      TRY(info);
      snapshot.inherited = true;
      found.emplace(key, PathVersion{std::move(snapshot), then, *info});
    }
  }
  std::vector<PathVersion> versions;
  for (auto& [key, version] : found) versions.push_back(std::move(version));
  return versions;
}

}  // namespace shoal::cli

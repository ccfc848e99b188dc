#include "metaserver/backup/find.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <tuple>

#include "common/base/printable.h"
#include "common/os/timed_files.h"

namespace shoal::meta {

std::string PartialDirectory(const std::string& path) { return path + ".tables.partial"; }

Status DeleteBackup(Files& files, const std::string& path) {
  if (!files.List(path)) return files.Unlink(path);
  // Rename even an unfinished backup before deleting it, so that a former primary that is still writing it can't
  // complete it.
  const std::string gone = PartialDirectory(path + ".old");
  TRY(RemoveTree(files, gone));
  TRY(files.Rename(path, gone));
  TRY(files.SyncDirectory(path.substr(0, path.rfind('/'))));
  return RemoveTree(files, gone);
}

std::string AutomaticName(const BackupHeader& header) {
  return fmt::format("shoal-{}-{:%Y%m%dT%H%M%SZ}", header.cluster_uuid.substr(0, 8),
                     fmt::gmtime(static_cast<time_t>(header.time_ns / 1'000'000'000)));
}

Result<std::vector<FoundBackup>> FindBackups(Files& files, const std::string& dir, const std::string& cluster,
                                             std::vector<std::string>* partial) {
  TRY_ASSIGN(std::vector<std::string> names, files.List(dir));
  std::vector<FoundBackup> found;
  for (const std::string& name : names) {
    if (!name.starts_with("shoal-" + cluster.substr(0, 8))) continue;
    const std::string path = dir + "/" + name;
    if (name.ends_with(PartialDirectory(""))) {
      if (partial) partial->push_back(path);
      continue;
    }
    Result<std::unique_ptr<BackupReader>> reader = BackupReader::Open(files, path);
    if (!reader) continue;
    const BackupHeader& header = (*reader)->header();
    if (!header.automatic || (!cluster.empty() && header.cluster_uuid != cluster)) continue;
    if (partial && name.ends_with(".partial")) partial->push_back(path);
    if (AutomaticName(header) == name) found.push_back({path, header, (*reader)->file_bytes()});
  }
  std::ranges::sort(found, {}, [](const FoundBackup& b) { return RecencyOf(b.header); });
  return found;
}

bool IsChunkserverDirectory(Files& files, const std::string& path) {
  return files.Exists(path + "/identity").value_or(false) || files.List(path + "/chunks").has_value();
}

std::vector<FoundBackup> BackupsOfChunkserver(Files& files, const std::string& data) {
  std::vector<FoundBackup> found;
  const std::string folder = data + "/" + kBackupsFolder;
  for (const std::string& name : files.List(folder).value_or(std::vector<std::string>())) {
    const std::string path = fmt::format("{}/{}", folder, name);
    if (const auto reader = BackupReader::Open(files, path))
      found.push_back({path, (*reader)->header(), (*reader)->file_bytes()});
  }
  std::ranges::sort(found, {}, [](const FoundBackup& b) { return RecencyOf(b.header); });
  return found;
}

Result<std::string> ChooseBackup(Files& files, const std::string& path) {
  if (IsBackupDirectory(files, path)) return path;
  Result<std::vector<FoundBackup>> found = FindBackups(files, path, "");
  if (found && found->empty()) found = BackupsOfChunkserver(files, path);
  if (!found) return path;  // not a directory; if it is no backup file either, opening it will report that
  if (found->empty())
    return Fail(ErrorCode::kNotFound, path + " is a directory without a backup that a metaserver has made by itself");
  const FoundBackup& newest = found->back();
  const auto other = std::ranges::find_if(
      *found, [&](const FoundBackup& b) { return b.header.cluster_uuid != newest.header.cluster_uuid; });
  if (other == found->end()) return newest.path;
  return Fail(ErrorCode::kWrongCluster,
              fmt::format("{} has backups of several clusters, such as {} and {}", path, other->path, newest.path));
}

std::string WithBackup(std::string message, const std::string& path) {
  constexpr std::string_view kPlaceholder = " BACKUP ";
  const size_t at = message.find(kPlaceholder);
  if (at != message.npos) message.replace(at + 1, kPlaceholder.size() - 2, Quoted(path));
  return message;
}

std::string NameBackup(std::string message, Files& files, const std::string& dir) {
  if (dir.empty()) return message;
  TimedFiles timed(files, dir, kLookAtBackups);
  const Result<std::string> newest = ChooseBackup(timed, dir);
  return newest && *newest != dir ? WithBackup(std::move(message), *newest) : message;
}

}  // namespace shoal::meta

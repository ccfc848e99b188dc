// shoal dev wipe: stops a cluster on this machine and deletes its data.
#include <fmt/format.h>

#include <filesystem>
#include <nlohmann/json.hpp>

#include "common/daemon/server_main.h"
#include "common/os/files.h"
#include "tools/cli/command.h"
#include "tools/cli/dev/process.h"
#include "tools/cli/dev/stop.h"

namespace shoal::cli {
namespace {

namespace fs = std::filesystem;

// Deletes what the cluster made; strangers stay, and so does the directory then. The mark says from the beginning to
// the end that this is to go: what is interrupted is neither started again nor forgotten.
Status DeleteData(const std::string& dir) {
  const std::string mark = dev::WipeMark(dir);
  if (Status marked = RealFiles().Rename(dir + "/dev.json", mark);
      !marked && marked.error().code != ErrorCode::kNotFound)
    return marked;
  TRY(RealFiles().SyncDirectory(dir));
  std::error_code error;
  std::vector<fs::path> doomed;
  for (const auto& entry : fs::directory_iterator(dir, error)) {
    std::string name = entry.path().filename();
    if (name != "mnt" && name != "run" && entry.path() != mark && dev::IsOurs(name)) doomed.push_back(entry.path());
  }
  doomed.push_back(dir + "/run");  // the lock
  doomed.push_back(mark);
  for (const fs::path& path : doomed) {
    fs::remove_all(path, error);
    if (error) return Fail(ErrnoError(error.value(), "can't delete " + path.string()));
  }
  fs::remove(dir + "/mnt", error);  // only if it is empty
  fs::remove(dir, error);
  return {};
}

}  // namespace

int RunDevWipe(const Arguments& arguments) {
  Command command("dev wipe", "Stops a development cluster and deletes all its data.");
  std::string dir = "./shoal-dev";
  bool force = false;
  command.options().Text("dir", &dir, "Directory of the cluster", "DIR");
  command.options().Flag("force", &force, "Detach the mount even if programs still use it");
  if (auto exit = command.Parse(arguments)) return *exit;
  dir = AbsolutePath(dir);
  auto layout = dev::Layout::Load(dir);
  if (!layout) {
    if (layout.error().code == ErrorCode::kNotFound)
      return command.Answer({{"dir", dir}, {"wiped", false}}, layout.error().message + ": nothing to wipe");
    if (layout.error().code != ErrorCode::kStale) return command.Fail(layout.error());
  }
  std::error_code error;
  if (!layout) fs::create_directory(dir + "/run", error);  // it may be gone already
  auto lock = dev::LockCluster(dir);
  if (!lock) return command.Fail(lock.error());
  // One that was interrupted had stopped everything before it began.
  auto stopped = layout ? dev::StopAll(*layout, force) : dev::Stopped();
  if (!stopped)
    return command.Fail(stopped.error(),
                        "stop those programs, or detach the mount: shoal dev wipe --force --dir " + Quoted(dir));
  if (dev::IsMounted(dir + "/mnt")) {
    return command.Fail(
        Failure::Of({ErrorCode::kBusy, dir + "/mnt is still mounted"}, "umount " + Quoted(dir + "/mnt")));
  }
  if (Status status = DeleteData(dir); !status) return command.Fail(status.error());
  return command.Answer({{"dir", dir}, {"wiped", true}}, fmt::format("Deleted the cluster in {}.", dir));
}

}  // namespace shoal::cli

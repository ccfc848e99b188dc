// shoal sync [PATH]: what the servers have received survives a power cut when this returns.
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <nlohmann/json.hpp>

#include "fuse/ioctl.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {
namespace {

// The mount that `path` lies on writes out what it has gathered, and has the cluster sync.
Status SyncThroughMount(const std::string& path) {
  std::string at = path;
  struct stat st;
  if (stat(at.c_str(), &st) != 0) return Fail(ErrnoError(errno, path));
  if (!S_ISDIR(st.st_mode) && !S_ISREG(st.st_mode)) at += "/..";
  int fd = open(at.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC | O_NOCTTY);
  if (fd < 0) return Fail(ErrnoError(errno, path));
  int answer = ioctl(fd, fuse::kIoctlSyncAll, 0);
  int error = errno;
  close(fd);
  if (answer == 0) return {};
  if (error == ENOTTY) return Fail(ErrorCode::kNotFound, path + " is not under a Shoal mount");
  return Fail(ErrnoError(error, "sync of " + path));
}

}  // namespace

int RunSync(const Arguments& arguments) {
  ClusterCommand command(
      "sync", "Writes all that the servers have received to their disks, so that it survives a power failure.");
  std::string path;
  command.settings().patience = 30s;
  command.options().Argument("PATH", &path,
                             "A path under a mount: the data that this mount still buffers is written first", false);
  command.options().Epilogue(
      "Data that other mounts and programs still buffer is not covered. For a mount's, run 'shoal sync PATH' on its machine.");
  if (auto exit = command.Parse(arguments)) return *exit;
  auto started = std::chrono::steady_clock::now();
  if (!path.empty() && !path.starts_with("shoal:")) {
    if (Status status = SyncThroughMount(path); !status) return command.Fail(status.error(), "shoal status");
  } else {
    auto cluster = Cluster::Connect(command.settings(), "sync", true);
    if (!cluster) return command.Fail(cluster.error());
    client::Cred cred = Cluster::Self();
    Status status = (*cluster)->Run((*cluster)->engine().SyncAll(cred));
    if (!status && status.error().code == ErrorCode::kTimeout)
      status.error().message += "; a sync also waits for chunkservers that are down and have the only copy of a chunk";
    if (!status) return command.Fail(status.error(), "shoal status");
  }
  double seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - started).count();
  return command.Answer({{"path", path}, {"took_seconds", seconds}}, fmt::format("synced in {:.3f} s", seconds));
}

}  // namespace shoal::cli

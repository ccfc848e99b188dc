#include "tools/cli/flush_mounts.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <set>

#include "common/base/clock.h"
#include "fuse/base/mount_options.h"
#include "fuse/ioctl.h"
#include "fuse/mounting/mount_table.h"
#include "tools/cli/areas/local_path.h"

namespace shoal::cli {
namespace {

constexpr Duration kMountAnswers = 2s, kMountFlushes = 10s;

// Returns true if `mount` may belong to the cluster of `metaservers`. Uses only the mount table, so as not to touch a
// hung mount of another cluster. Compares only ports, since a host can have many names.
bool MayBeOfCluster(const MountEntry& mount, const std::vector<Address>& metaservers) {
  const auto source = fuse::ParseMountSource(mount.source);
  auto has_port = [&](const Address& one) { return std::ranges::count(metaservers, one.port, &Address::port) > 0; };
  return !source || source->meta.empty() || std::ranges::any_of(source->meta, has_port);
}

std::vector<std::string> DirectoriesToFlush(const ClientSettings& settings, const std::string& path) {
  std::vector<std::string> directories;
  if (!path.empty() && !path.starts_with("shoal:")) {
    if (const auto local = FindMounted(path, false); local && *local) directories.push_back((*local)->directory);
  }
  std::vector<Address> metaservers = settings.known->addresses();
  for (const Address& address : settings.Addresses().value_or(std::vector<Address>())) metaservers.push_back(address);
  std::set<std::string> devices;
  for (const MountEntry& mount : ReadMountTable()) {
    if (!mount.is_shoal() || !MayBeOfCluster(mount, metaservers) || !devices.insert(mount.device).second) continue;
    if (std::ranges::count(directories, mount.mountpoint) == 0) directories.push_back(mount.mountpoint);
  }
  return directories;
}

// Runs in a forked child, and flushes the mount at `directory` if it belongs to `cluster`. Writes one byte to
// `progress` when the mount has answered, and a second when the flush is done or not needed.
[[noreturn]] void FlushMount(const std::string& directory, const std::string& cluster, int progress) {
  // Close the standard descriptors, so that this child does not keep the command's output pipe open if it hangs.
  for (const int standard : {0, 1, 2}) close(standard);
  const int opened = open(directory.c_str(), O_RDONLY | O_DIRECTORY);
  fuse::MountInfo info{};
  const bool ours = opened >= 0 && ioctl(opened, fuse::kIoctlMountInfo, &info) == 0 && info.cluster_uuid == cluster;
  const bool done = write(progress, "a", 1) == 1 && (!ours || ioctl(opened, fuse::kIoctlFlushAll, 0) == 0);
  _exit(done && write(progress, "d", 1) == 1 ? 0 : 1);
}

// A child process that flushes one mount. It is not a thread, because a thread stuck on a hung mount could keep the
// command from exiting.
struct MountFlush {
  std::string directory;
  pid_t child = -1;
  Descriptor progress{-1};

  bool Advances(SteadyTime deadline) const {
    pollfd readable{progress.get(), POLLIN, 0};
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(std::max<Duration>(deadline - Now(), {}));
    char byte = 0;
    return child > 0 && poll(&readable, 1, static_cast<int>(left.count())) == 1 && read(progress.get(), &byte, 1) == 1;
  }
};

MountFlush BeginFlush(const std::string& directory, const std::string& cluster) {
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC) != 0) return {directory};
  const Descriptor written(ends[1]);
  const pid_t child = fork();
  if (child == 0) FlushMount(directory, cluster, written.get());
  return {directory, child, Descriptor(ends[0])};
}

}  // namespace

void FlushMounts(Command& command, const ClientSettings& settings, const std::string& path) {
  std::vector<MountFlush> flushes;
  for (const std::string& directory : DirectoriesToFlush(settings, path))
    flushes.push_back(BeginFlush(directory, settings.known->uuid()));
  const SteadyTime began = Now();
  for (const MountFlush& flush : flushes) {
    if (flush.Advances(began + kMountAnswers) && flush.Advances(began + kMountFlushes)) {
      waitpid(flush.child, nullptr, 0);
      continue;
    }
    if (flush.child > 0) kill(flush.child, SIGKILL);
    command.Warn("the mount of " + flush.directory + " could not be flushed: its latest writes may be left out");
  }
}

}  // namespace shoal::cli

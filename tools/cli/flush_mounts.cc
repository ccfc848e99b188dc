#include "tools/cli/flush_mounts.h"

#include <fcntl.h>

#include <algorithm>
#include <future>
#include <set>
#include <thread>

#include "fuse/ioctl.h"
#include "fuse/mount_options.h"
#include "fuse/mount_table.h"
#include "tools/cli/areas/local_path.h"

namespace shoal::cli {
namespace {

constexpr Duration kMountAnswers = 2s, kMountFlushes = 10s;

// Told from the mount table, so that a hung mount of another cluster is not touched. Hosts have many names.
bool MayBeOfCluster(const fuse::MountEntry& mount, const std::vector<Address>& metaservers) {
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
  for (const fuse::MountEntry& mount : fuse::ReadMountTable()) {
    if (!mount.is_shoal() || !MayBeOfCluster(mount, metaservers) || !devices.insert(mount.device).second) continue;
    if (std::ranges::count(directories, mount.mountpoint) == 0) directories.push_back(mount.mountpoint);
  }
  return directories;
}

// False: it may still buffer data for `cluster`.
bool FlushMount(const std::string& directory, const std::string& cluster, std::promise<void> answered) {
  const Descriptor opened(open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  fuse::MountInfo info{};
  const bool ours = opened && ioctl(opened.get(), fuse::kIoctlMountInfo, &info) == 0 && info.cluster_uuid == cluster;
  answered.set_value();
  return !ours || ioctl(opened.get(), fuse::kIoctlFlushAll, 0) == 0;
}

}  // namespace

void FlushMounts(Command& command, const ClientSettings& settings, const std::string& path) {
  struct Flush {
    std::string directory;
    std::future<void> answered;
    std::future<bool> done;
  };
  std::vector<Flush> flushes;
  for (const std::string& directory : DirectoriesToFlush(settings, path)) {
    std::promise<void> answered;
    std::packaged_task task(FlushMount);
    flushes.push_back({directory, answered.get_future(), task.get_future()});
    // A call to a hung mount can't be cancelled; it ends with the process.
    std::thread(std::move(task), directory, settings.known->uuid(), std::move(answered)).detach();
  }
  const auto began = std::chrono::steady_clock::now();
  for (Flush& flush : flushes) {
    const bool done = flush.answered.wait_until(began + kMountAnswers) == std::future_status::ready &&
                      flush.done.wait_until(began + kMountFlushes) == std::future_status::ready && flush.done.get();
    if (!done)
      command.Warn("the mount of " + flush.directory + " could not be flushed: its latest writes may be left out");
  }
}

}  // namespace shoal::cli

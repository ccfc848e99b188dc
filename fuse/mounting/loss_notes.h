// How the administrator learns, even after a reboot, that a mount has ended without storing all its writes.
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "common/os/descriptor.h"
#include "fuse/base/mount_options.h"

namespace shoal::fuse {

// To the mount's log, and to the system's.
void AlertAdministrator(const std::string& line);

// A file beside the default logs. It is written before the last flush, so that it also outlasts a kill, and counts
// once its process has ended. No errors: without a place for it there is only the log.
class LossNote {
 public:
  // `places`: where the file system was mounted last.
  LossNote(const MountOptions& options, const std::string& places, const std::string& cluster);
  // All is stored.
  void Withdraw();

 private:
  std::filesystem::path path_;
  Descriptor locked_;
};

// A warning for each note that this user's mounts of the cluster have left on this machine.
std::vector<std::string> ReadLossNotes(const std::string& cluster);
// Whether this user's worker with that process id, which has ended, has left a note since then.
bool HasLeftLossNote(int worker, std::filesystem::file_time_type since);

}  // namespace shoal::fuse

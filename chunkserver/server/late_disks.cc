#include "chunkserver/server/late_disks.h"

#include "chunkserver/replica/history_file.h"
#include "common/base/log.h"

namespace shoal {

LateDisks::LateDisks(Files& files, const std::vector<DataDirectory>& directories, std::function<void()> appeared)
    : appeared_(std::move(appeared)) {
  for (const DataDirectory& directory : directories)
    watched_.emplace_back().id_at_start = ReadHistoryHeader(files, directory.path).value_or(HistoryHeader()).disk;
}

void LateDisks::Look(const std::vector<std::unique_ptr<Disk>>& disks, const std::string& server_uuid) {
  for (size_t i = 0; i < disks.size(); ++i) {
    Disk& disk = *disks[i];
    Watched& watched = watched_[i];
    if ((watched.id_at_start != 0 && !disk.failed()) || watched.looking.exchange(true)) continue;
    disk.syncs().Push([this, &disk, &watched, server_uuid] {
      if (HasAppeared(disk, watched, server_uuid) && !told_.exchange(true)) {
        LogWarning("the disk of {} has been mounted, so the chunkserver starts anew", disk.path());
        appeared_();
      }
      watched.looking = false;
    });
  }
}

// Returns whether a different data directory of this server is now at the disk's path. Reads no file unless the path
// leads to another directory than before, so that a failing disk is left alone.
bool LateDisks::HasAppeared(Disk& disk, const Watched& watched, const std::string& server_uuid) {
  if (!disk.WasSwapped()) return false;
  const std::optional<HistoryHeader> found = ReadHistoryHeader(disk.files(), disk.path());
  if (!found || found->disk == watched.id_at_start || found->disk == disk.history().position().disk) return false;
  return found->Identity().value_or(DirectoryIdentity()).server_uuid == server_uuid;
}

}  // namespace shoal

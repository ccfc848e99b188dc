// CheckApplicable: finds what would stop a mirror's round after it has begun to change the target.
#include <linux/fs.h>

#include "client/mirror/mirror_plan.h"
#include "client/restore/snapshots.h"
#include "common/cluster/file_flags.h"

namespace shoal::api_internal::mirror {
namespace {

Task<Status> CheckNoFlags(Round& round, InodeId inode, client::TreePath path) {
  const Result<std::string> flags = co_await round.target.engine.GetXattr(round.target.cred, inode, kFlagsXattr);
  if (!flags || !(ParseFlags(*flags).value_or(0) & (FS_IMMUTABLE_FL | FS_APPEND_FL))) co_return Status{};
  co_return Fail(ErrorCode::kStale, round.Shown(path) +
                                        " has to change, but is immutable or append-only: "
                                        "lift that with chattr -ia; nothing was changed");
}

Task<Status> CheckNoSnapshots(Round& round, const Plan::Directory& directory) {
  CO_TRY_ASSIGN(const auto all,
                co_await SnapshotsOver(*round.target.place.shared, directory.found.inode, std::string(), true));
  for (const pb::SnapshotInfo& snapshot : all) {
    if (snapshot.record().area() != directory.found.inode.value) continue;
    co_return Fail(ErrorCode::kStale, round.Shown(directory.path) +
                                          " has snapshots of its own, and the source has no such directory: "
                                          "rename it as at the source, move it out of the target, or delete its "
                                          "snapshots; nothing was changed");
  }
  co_return Status{};
}

}  // namespace

Task<Status> CheckApplicable(Round& round, const Plan& plan) {
  std::vector<std::pair<InodeId, client::TreePath>> flagged;  // target inodes that may be immutable or append-only
  const auto add = [&](const Plan::Name& name) {
    if (!name.no_xattrs) flagged.emplace_back(name.found, name.Path());
  };
  for (const auto& level : plan.levels) {
    for (const Plan::Directory& directory : level) {
      if (!directory.found || !directory.touched) continue;
      if (!directory.found.no_xattrs) flagged.emplace_back(directory.found.inode, directory.path);
      if (directory.wanted || !directory.found.is_area) continue;
      CO_TRY(co_await CheckNoSnapshots(round, directory));
    }
  }
  for (const Plan::Name& name : plan.removals) add(name);
  for (const Plan::File& file : plan.files) {
    add(file.name);
    for (const Plan::Name& link : file.links) add(link);
  }
  co_return co_await round.ForEach(flagged.size(), kFilesInFlight,
                                   [&](size_t i) { return CheckNoFlags(round, flagged[i].first, flagged[i].second); });
}

}  // namespace shoal::api_internal::mirror

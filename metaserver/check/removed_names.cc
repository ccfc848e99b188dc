// Checks the trash: the entry counts of each trash and inode must be right, and a deleted inode that is kept for the
// trash must have an entry there.
#include <fmt/format.h>

#include "metaserver/check/invariants.h"

namespace shoal::meta {
namespace {

// Checks one trash entry. Its parent directory need not exist, since that may have expired from a trash with a shorter
// retention time.
Status CheckRemovedName(CheckRun& run, const Key& key) {
  const auto area = run.areas.find(key.number(0));
  if (area == run.areas.end() || !area->second.has_trash())
    run.Problem("trash", key, "that area has no trash, so the name never expires", kNext);
  TRY_ASSIGN(const auto inode, run.Get<pb::InodeRecord>(InodeKey(InodeId(key.number(2)))));
  if (!inode) run.Problem("trash", key, "its inode does not exist, so it can't be undeleted", kNext);
  return run.AddUse(Use::kRemovedName, key.number(2));
}

void CheckTrashState(CheckRun& run, const Key& key, const pb::InodeRecord& inode, uint64_t names) {
  if (inode.trash().dormant() && inode.nlink() > 0) {
    run.Mendable("trash", key, "it has a name, but is marked as deleted", key,
                 CheckRun::Edit<pb::InodeRecord>([](auto& r) { r.mutable_trash()->set_dormant(false); }));
  } else if (inode.trash().dormant() && names == 0) {
    // There is no automatic fix, because that would delete a file that the trash should keep.
    return run.Problem("trash", key, "it is kept for the trash, but has no name there", kNext);
  }
  if (inode.trash().names() == names) return;
  run.Recount<pb::InodeRecord>("trash", key,
                               fmt::format("it counts {} names in the trash, but has {}", inode.trash().names(), names),
                               [names](auto& r) { r.mutable_trash()->set_names(static_cast<uint32_t>(names)); });
}

Status CheckTrashStates(CheckRun& run, const CheckPart& part) {
  UseCounts uses(run);
  const ScanRange inodes = part.In(KeyKind::kInode);
  return ForEach<pb::InodeRecord>(run, inodes, [&](const Key& key, const pb::InodeRecord& inode) -> Status {
    TRY_ASSIGN(const uint64_t names, uses.Of(Use::kRemovedName, key.number(0)));
    CheckTrashState(run, key, inode, names);
    return {};
  });
}

void CheckTrashTotals(CheckRun& run, InodeId area, const pb::TrashRecord& trash, const pb::TrashRecord& found) {
  if (trash.names() == found.names() && trash.bytes() == found.bytes()) return;
  run.Recount<pb::AreaRecord>("trash", AreaKey(area),
                              fmt::format("its trash counts {} names with {} bytes, but has {} with {}", trash.names(),
                                          trash.bytes(), found.names(), found.bytes()),
                              [found](auto& r) {
                                r.mutable_trash()->set_names(found.names());
                                r.mutable_trash()->set_bytes(found.bytes());
                              });
}

}  // namespace

Status CheckTrash(CheckRun& run) {
  std::map<uint64_t, pb::TrashRecord> found;
  TRY(ForEach<pb::RemovedName>(run, KeyKind::kRemovedName, [&](const Key& key, const pb::RemovedName& name) {
    pb::TrashRecord& sum = found[key.number(0)];
    sum.set_names(sum.names() + 1);
    sum.set_bytes(sum.bytes() + name.bytes());
    return CheckRemovedName(run, key);
  }));
  if (found.empty() && run.areas.empty() && !run.saw_trash) return {};
  for (const auto& [id, area] : run.areas) {
    if (area.has_trash()) CheckTrashTotals(run, InodeId(id), area.trash(), found[id]);
  }
  return run.InParts(KeyKind::kInode, &CheckTrashStates);
}

}  // namespace shoal::meta

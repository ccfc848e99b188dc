// Inodes: each by itself, and its directory's way up to the root.
#include <fmt/format.h>
#include <sys/stat.h>

#include "common/base/limits.h"
#include "metaserver/check/invariants.h"

namespace shoal::meta {
namespace {

constexpr int kMaxAncestors = 100000;

bool IsKnownType(uint32_t mode) {
  return S_ISREG(mode) || S_ISDIR(mode) || S_ISLNK(mode) || S_ISFIFO(mode) || S_ISSOCK(mode) || S_ISCHR(mode) ||
         S_ISBLK(mode);
}

// A directory with a name reaches the root.
Status CheckParents(CheckRun& run, const Key& key, const pb::InodeRecord& inode) {
  uint64_t at = inode.parent();
  if (key.number(0) == kRootInode.value) {
    if (at != kRootInode.value) run.Problem("parents", key, "the parent of the root directory is not itself", kNext);
    return {};
  }
  for (int depth = 0; at != kRootInode.value; ++depth) {
    TRY_ASSIGN(std::optional<pb::InodeRecord> parent, run.Get<pb::InodeRecord>(InodeKey(InodeId(at))));
    if (!parent || !S_ISDIR(parent->mode())) {
      run.Problem("parents", key, fmt::format("its parent directory, inode {:x}, does not exist", at), kNext);
      return {};
    }
    if (parent->nlink() == 0) {
      run.Problem("parents", key, fmt::format("its parent directory, inode {:x}, was removed", at), kNext);
      return {};
    }
    if (at == key.number(0) || depth > kMaxAncestors) {
      run.Problem("parents", key, "the directory is its own descendant", kNext);
      return {};
    }
    at = parent->parent();
  }
  return {};
}

Status CheckInode(CheckRun& run, const Key& key, const pb::InodeRecord& inode) {
  const uint64_t id = key.number(0);
  if (!IsKnownType(inode.mode()))
    run.Problem("inodes", key, fmt::format("its mode {:o} has no valid file type", inode.mode()), kNext);
  if (id != kRootInode.value && !IdWasGiven(run, id, run.ids.inode())) {
    run.Problem("ids", key, "its number was never allocated, and may be used again", kNext);
  }
  if (S_ISLNK(inode.mode()) && (inode.target().empty() || inode.target().size() != inode.size())) {
    run.Problem("inodes", key, "the length of the link's target differs from its size", kNext);
  }
  if (S_ISREG(inode.mode()) && inode.size() > kMaxFileSize)
    run.Problem("sizes", key, "it is beyond the maximum file size", kNext);
  TRY_ASSIGN(auto xattrs, run.Get<pb::XattrsRecord>(XattrsKey(InodeId(id))));
  if (inode.has_xattrs() != xattrs.has_value()) {
    bool has = xattrs.has_value();
    run.Mendable("xattrs", key,
                 has ? "it has extended attributes, but is not marked so"
                     : "it is marked as having extended attributes, but has none",
                 key, CheckRun::Edit<pb::InodeRecord>([has](pb::InodeRecord& r) { r.set_has_xattrs(has); }));
  }
  if (inode.is_area() && !run.areas.contains(id))
    run.Problem("areas", key, "the record of its trash, quota or snapshots is missing", kNext);
  CheckPolicyExists(run, key, inode.policy());
  run.saw_trash |= inode.has_trash();
  if (inode.nlink() == 0) {
    TRY_ASSIGN(auto orphan, run.Get<pb::OrphanRecord>(OrphanKey(InodeId(id))));
    if (!orphan && !inode.trash().dormant()) {
      run.Mendable("orphans", key, "it has no name and is not listed as an orphan, so its space is never freed",
                   OrphanKey(InodeId(id)), [](const std::string&) {
                     pb::OrphanRecord record;
                     record.set_since_ns(1);
                     return record.SerializeAsString();
                   });
    }
    return {};
  }
  return S_ISDIR(inode.mode()) ? CheckParents(run, key, inode) : Status();
}

}  // namespace

Status CheckInodes(CheckRun& run) {
  TRY(ForEachInParts<pb::InodeRecord>(run, KeyKind::kInode,
                                      [](CheckRun& part, const Key& key, const pb::InodeRecord& inode) {
                                        ++part.inodes;
                                        if (S_ISREG(inode.mode()))
                                          part.file_bytes += static_cast<int64_t>(inode.size());
                                        return CheckInode(part, key, inode);
                                      }));
  TRY_ASSIGN(const auto root, run.Get<pb::InodeRecord>(InodeKey(kRootInode)));
  if (!root) run.Problem("inodes", InodeKey(kRootInode), "there is no root directory", "restore a backup");
  return {};
}

}  // namespace shoal::meta

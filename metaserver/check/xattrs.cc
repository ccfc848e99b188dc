// Xattrs belong to an inode. (That the inode knows of them is looked at with the inodes.)
#include "metaserver/check/invariants.h"

namespace shoal::meta {

Status CheckXattrs(CheckRun& whole) {
  const auto check = [](CheckRun& run, const Key& key, const pb::XattrsRecord&) -> Status {
    const Key inode_key = InodeKey(InodeId(key.number(0)));
    TRY_ASSIGN(auto inode, run.Get<pb::InodeRecord>(inode_key));
    if (inode) return {};
    TRY_ASSIGN(auto past, run.Get<pb::VersionList>(VersionsKey(inode_key)));
    if (past) run.Problem("xattrs", key, "its inode is left only in snapshots, which may need it", kNext);
    else run.Deletable("xattrs", key, "there is no such inode");
    return {};
  };
  return ForEachInParts<pb::XattrsRecord>(whole, KeyKind::kXattrs, check);
}

}  // namespace shoal::meta

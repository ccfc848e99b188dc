// What goes in the background: orphans (no name, open in a session), reaped inodes, truncations. Which session has an
// orphan open is known to the sessions alone; without any it goes at the metaserver's next start.
#include <sys/stat.h>

#include "metaserver/check/invariants.h"

namespace shoal::meta {

Status CheckUnlinked(CheckRun& run) {
  auto inode_of = [&](const Key& key) { return run.Get<pb::InodeRecord>(InodeKey(InodeId(key.number(0)))); };
  TRY(ForEach<pb::OrphanRecord>(run, KeyKind::kOrphan, [&](const Key& key, const auto&) -> Status {
    TRY_ASSIGN(auto inode, inode_of(key));
    if (!inode) run.Deletable("orphans", key, "there is no such inode");
    else if (inode->nlink() > 0) run.Deletable("orphans", key, "it has a name");
    return {};
  }));
  TRY(ForEach<pb::ReapRecord>(run, KeyKind::kReap, [&](const Key& key, const auto&) -> Status {
    TRY_ASSIGN(auto inode, inode_of(key));
    if (inode) run.Problem("reaps", key, "the inode exists, but its chunks are queued for deletion", kNext);
    return {};
  }));
  return ForEach<pb::TruncateIntent>(run, KeyKind::kTruncate, [&](const Key& key, const auto&) -> Status {
    TRY_ASSIGN(auto inode, inode_of(key));
    if (!inode || !S_ISREG(inode->mode())) run.Problem("truncations", key, "there is no such file", kNext);
    return {};
  });
}

}  // namespace shoal::meta

#include "metaserver/namespace/unlinked.h"

#include <sys/stat.h>

#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/parents.h"
#include "metaserver/namespace/reaper.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/context.h"

namespace shoal::meta {

pb::InodeRecord LoseLink(View& view, InodeId id, InodeId directory) {
  pb::InodeRecord* inode = view.MutableInode(id);
  if (!S_ISDIR(inode->mode())) RemoveParent(inode, directory);
  // A directory's own "." counts, too.
  inode->set_nlink(S_ISDIR(inode->mode()) ? 0 : inode->nlink() - 1);
  TouchChanged(inode, view.now_ns());
  pb::InodeRecord left = *inode;
  if (left.nlink() > 0) return left;
  // Executed again, it may have been open, and written to, until it was closed: it is looked at when all is handed in.
  if (view.again() || view.context().sessions->MayBeOpen(id)) {
    BecomeOrphan(view, id);
  } else {
    ForgetInode(view, id, left);
  }
  return left;
}

void BecomeOrphan(View& view, InodeId id) {
  view.Put<pb::OrphanRecord>(OrphanKey(id))->set_since_ns(view.now_ns());
  Sessions* sessions = view.context().sessions;
  view.OnApplied([sessions, id](TxnId) { sessions->AddOrphan(id); });
}

void NoOrphan(View& view, InodeId id) {
  view.Delete(OrphanKey(id));
  Sessions* sessions = view.context().sessions;
  view.OnApplied([sessions, id](TxnId) { sessions->NoOrphan(id); });
}

void ForgetInode(View& view, InodeId id, const pb::InodeRecord& inode) {
  view.stats().inodes -= 1;
  if (S_ISREG(inode.mode())) view.stats().file_bytes -= static_cast<int64_t>(inode.size());
  if (inode.has_xattrs()) view.Delete(XattrsKey(id));
  if (inode.extents() > 0) {
    auto* reap = view.Put<pb::ReapRecord>(ReapKey(id));
    reap->set_since_ns(view.now_ns());
    reap->set_extents(inode.extents());
    Reaper* reaper = view.context().reaper;
    view.OnApplied([reaper, id](TxnId) { reaper->Add(id); });
  }
  view.Delete(InodeKey(id));
  Leases* leases = view.context().leases;
  view.OnApplied([leases, id](TxnId) { leases->Forget(id); });
}

}  // namespace shoal::meta

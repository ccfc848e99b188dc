#include "metaserver/namespace/unlinked.h"

#include <sys/stat.h>

#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/parents.h"

namespace shoal::meta {

pb::InodeRecord LoseLink(View& view, InodeId id, InodeId directory, bool may_be_open) {
  pb::InodeRecord* inode = view.MutableInode(id);
  if (!S_ISDIR(inode->mode())) RemoveParent(inode, directory);
  // A directory's count includes its own ".", so removing its only name takes it straight to 0.
  inode->set_nlink(S_ISDIR(inode->mode()) ? 0 : inode->nlink() - 1);
  TouchChanged(view, inode);
  pb::InodeRecord left = *inode;
  if (left.nlink() > 0) return left;
  // When an unlink is replayed after a power cut, later replayed requests may still write to the file. So keep it as an
  // orphan, which is examined after the replay.
  if (view.again() || may_be_open) {
    BecomeOrphan(view, id);
  } else {
    ForgetInode(view, id, left);
  }
  return left;
}

void BecomeOrphan(View& view, InodeId id) { view.Put<pb::OrphanRecord>(OrphanKey(id))->set_since_ns(view.now_ns()); }

void NoOrphan(View& view, InodeId id) { view.Delete(OrphanKey(id)); }

void ForgetInode(View& view, InodeId id, const pb::InodeRecord& inode) {
  if (inode.trash().names() > 0) return view.MutableInode(id)->mutable_trash()->set_dormant(true);
  if (pb::AreaRecord* area = inode.is_area() ? view.MutableArea(id) : nullptr) {
    area->clear_quota();
    area->clear_schedule();
    area->clear_retention();
    area->clear_feed();
    if (area->trash().names() == 0) view.Delete(AreaKey(id));
  }
  if (inode.has_xattrs()) view.Delete(XattrsKey(id));
  if (inode.extents() > 0) {
    auto* reap = view.Put<pb::ReapRecord>(ReapKey(id));
    reap->set_since_ns(view.now_ns());
    reap->set_extents(inode.extents());
  }
  view.Delete(InodeKey(id));
}

}  // namespace shoal::meta

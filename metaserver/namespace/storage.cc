#include "metaserver/namespace/storage.h"

#include <sys/stat.h>

namespace shoal::meta {

pb::Storage StorageOf(const View& view, const pb::InodeRecord& inode) {
  pb::Storage storage;
  storage.set_copies(CopiesOf(inode, view.file_system().default_copies));
  storage.set_policy(view.file_system().policies.NumberOf(inode));
  return storage;
}

void OwnStorage::ApplyTo(pb::InodeRecord* inode) const {
  if (copies) inode->set_copies(*copies);
  if (policy) inode->set_policy(*policy);
}

Result<OwnStorage> OwnStorageInSnapshot(View& view, const pb::InodeRecord& inode) {
  TRY_ASSIGN(const pb::InodeRecord* parent, view.GetInode(InodeId(inode.parent())));
  if (!parent) return OwnStorage{inode.copies(), inode.policy()};
  // What the inode would have inherited from its parent. In a directory's record, 0 stands for the root's setting.
  pb::Storage inherited;
  if (S_ISDIR(inode.mode()) && inode.parent() != kRootInode.value) {
    inherited.set_copies(parent->copies());
    inherited.set_policy(parent->policy());
  } else if (!S_ISDIR(inode.mode())) {
    const pb::Storage& root = view.areas().snapshots().at(view.snapshot()).root_storage();
    inherited = StorageOf(view, *parent);
    if (root.copies() && !parent->copies()) inherited.set_copies(root.copies());
    if (root.copies() && !parent->policy()) inherited.set_policy(root.policy());
  }
  OwnStorage differing;
  if (inode.copies() != inherited.copies()) differing.copies = inode.copies();
  if (inode.policy() != inherited.policy()) differing.policy = inode.policy();
  return differing;
}

}  // namespace shoal::meta

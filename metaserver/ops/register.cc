#include "metaserver/ops/ops.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

void Namespace::Register() {
  driver.On(pb::LOOKUP, OpKind::kRead, this, Lookup);
  driver.On(pb::GET_ATTR, OpKind::kRead, this, GetAttr);
  driver.On(pb::SET_ATTR, OpKind::kMutation, this, SetAttr);
  driver.On(pb::CREATE, OpKind::kMutation, this, Create);
  driver.On(pb::OPEN, OpKind::kMutation, this, Open);
  driver.On(pb::MKDIR, OpKind::kMutation, this, Mkdir);
  driver.On(pb::MKNOD, OpKind::kMutation, this, Mknod);
  driver.On(pb::SYMLINK, OpKind::kMutation, this, Symlink);
  driver.On(pb::READLINK, OpKind::kRead, Readlink);
  driver.On(pb::LINK, OpKind::kMutation, this, Link);
  driver.On(pb::UNLINK, OpKind::kMutation, this, Unlink);
  driver.On(pb::RMDIR, OpKind::kMutation, this, Rmdir);
  driver.On(pb::RENAME, OpKind::kMutation, this, Rename);
  driver.On(pb::GET_XATTR, OpKind::kRead, this, GetXattr);
  driver.On(pb::SET_XATTR, OpKind::kMutation, this, SetXattr);
  driver.On(pb::LIST_XATTR, OpKind::kRead, this, ListXattr);
  driver.On(pb::REMOVE_XATTR, OpKind::kMutation, this, RemoveXattr);
  driver.OnTask(pb::READ_DIR, this, ReadDir);
  driver.OnTask(pb::REMOVE_TREE, this, RemoveTree);
}

}  // namespace shoal::meta

// MKNOD: regular files, FIFOs and sockets for everyone, devices for the superuser.
#include <linux/capability.h>
#include <sys/stat.h>

#include "metaserver/ops/ops.h"
#include "metaserver/ops/parts.h"

namespace shoal::meta {

Status Mknod(const Namespace& ns, View& view, const pb::MknodRequest& request, pb::AttrResponse& response) {
  const InodeId parent(request.parent());
  uint32_t type = request.mode() & S_IFMT;
  if (type == 0) type = S_IFREG;
  const bool device = type == S_IFCHR || type == S_IFBLK;
  if (type == S_IFDIR) return Fail(ErrorCode::kNotPermitted, "mknod can't create directories");
  if (!device && type != S_IFREG && type != S_IFIFO && type != S_IFSOCK) {
    return Fail(ErrorCode::kInvalidArgument, "the file type is invalid");
  }
  TRY_ASSIGN(const pb::InodeRecord* directory, PrepareNew(ns, view, parent, request.name()));
  if (device && !IsCapable(view.caller(), CAP_MKNOD) && request.rdev() != 0) {  // 0, 0 is overlayfs's whiteout
    return Fail(ErrorCode::kNotPermitted, "only the superuser can create devices");
  }
  TRY_ASSIGN(NewInode made, MakeInode(view, parent, *directory, type | (request.mode() & 07777), request.umask()));
  if (device) made.record->set_rdev(request.rdev());
  TRY(NameInode(view, parent, request.name(), made));
  TRY(TellDirectory(ns, view, parent, response.mutable_directory()));
  return TellAttr(ns, view, made.id, *made.record, response.mutable_attr());
}

}  // namespace shoal::meta

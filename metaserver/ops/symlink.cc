// SYMLINK and READLINK.
#include <sys/stat.h>

#include "common/base/limits.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/ops/ops.h"
#include "metaserver/ops/parts.h"

namespace shoal::meta {

Status Symlink(const Namespace& ns, View& view, const pb::SymlinkRequest& request, pb::AttrResponse& response) {
  const InodeId parent(request.parent());
  if (request.target().empty()) return Fail(ErrorCode::kNotFound, "the target is empty");
  if (request.target().size() > kMaxSymlink)
    return Fail(ErrorCode::kNameTooLong, "a target can have at most 4095 bytes");
  if (request.target().find('\0') != std::string::npos) return Fail(ErrorCode::kInvalidArgument);
  const InodeId number(request.inode());
  TRY_ASSIGN(const pb::InodeRecord* before, MadeBefore(view, number));
  if (before && (!S_ISLNK(before->mode()) || before->btime_ns() != view.now_ns()))
    return Fail(ErrorCode::kExists, "the inode number is in use");
  if (before) return TellAttr(ns, view, number, *before, response.mutable_attr(), LeaseMode::kExclusive);
  TRY_ASSIGN(const pb::InodeRecord* directory, PrepareNew(ns, view, parent, request.name()));
  TRY_ASSIGN(NewInode made, MakeInode(view, parent, *directory, S_IFLNK | 0777, 0, number));
  made.record->set_target(request.target());
  made.record->set_size(request.target().size());
  TRY(NameInode(view, parent, request.name(), made));
  TRY(TellDirectory(ns, view, parent, response.mutable_directory()));
  return TellAttr(ns, view, made.id, *made.record, response.mutable_attr(),
                  number ? LeaseMode::kExclusive : LeaseMode::kShared);
}

Status Readlink(View& view, const pb::ReadlinkRequest& request, pb::ReadlinkResponse& response) {
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, InodeId(request.inode())));
  if (!S_ISLNK(inode->mode())) return Fail(ErrorCode::kInvalidArgument, "not a symbolic link");
  response.set_target(inode->target());
  return {};
}

}  // namespace shoal::meta

// MKDIR.
#include <fmt/format.h>
#include <sys/stat.h>

#include "metaserver/ops/ops.h"
#include "metaserver/ops/parts.h"

namespace shoal::meta {

Status Mkdir(const Namespace& ns, View& view, const pb::MkdirRequest& request, pb::AttrResponse& response) {
  const InodeId parent(request.parent());
  TRY_ASSIGN(const pb::InodeRecord* before, MadeBefore(view, InodeId(request.inode())));
  if (before) {
    if (!S_ISDIR(before->mode()) || before->btime_ns() != view.now_ns()) {
      return Fail(ErrorCode::kExists, fmt::format("inode number {:x} is in use", request.inode()));
    }
    return TellAttr(ns, view, InodeId(request.inode()), *before, response.mutable_attr(), LeaseMode::kExclusive);
  }
  TRY_ASSIGN(const pb::InodeRecord* directory, PrepareNew(ns, view, parent, request.name()));
  const uint32_t mode = S_IFDIR | (request.mode() & 07777);
  TRY_ASSIGN(NewInode made, MakeInode(view, parent, *directory, mode, request.umask(), InodeId(request.inode())));
  TRY(NameInode(view, parent, request.name(), made));
  TRY(TellDirectory(ns, view, parent, response.mutable_directory()));
  return TellAttr(ns, view, made.id, *made.record, response.mutable_attr(),
                  LeaseMode::kExclusive);  // nobody else knows of it
}

}  // namespace shoal::meta

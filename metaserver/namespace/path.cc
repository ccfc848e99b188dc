#include "metaserver/namespace/path.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include "common/base/limits.h"
#include "metaserver/namespace/dentry.h"
#include "metaserver/namespace/permission.h"

namespace shoal::meta {

Result<InodeId> ResolvePath(View& view, std::string_view path) {
  InodeId id = kRootInode;
  while (!path.empty()) {
    size_t slash = path.find('/');
    std::string_view name = path.substr(0, slash);
    path = slash == std::string_view::npos ? std::string_view() : path.substr(slash + 1);
    if (name.empty() || name == ".") continue;
    TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
    if (!inode || !S_ISDIR(inode->mode())) {
      return Fail(ErrorCode::kNotDirectory, fmt::format("\"{}\" in the path is not a directory", name));
    }
    TRY(CheckAccess(view.caller(), *inode, kExecute));
    if (name == "..") {
      id = InodeId(inode->parent() ? inode->parent() : kRootInode.value);
    } else {
      TRY_ASSIGN(Dentry entry, FindDentry(view, id, name));
      if (!entry && name == ".snapshots" && !view.areas().snapshots().empty()) {
        return Fail(ErrorCode::kNotFound,
                    "this command takes no path in a snapshot: name the directory above .snapshots");
      }
      if (!entry) return Fail(ErrorCode::kNotFound, fmt::format("\"{}\" in the path does not exist", name));
      id = entry.inode;
    }
  }
  return id;
}

}  // namespace shoal::meta

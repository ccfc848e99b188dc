#include "metaserver/sessions/small_changes.h"

#include <linux/fs.h>
#include <sys/stat.h>

#include <algorithm>

#include "common/base/checksum.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {
namespace {

// Returns the one directory entry that the request creates or unlinks, or "" for any other method.
std::string OnlyNameOf(pb::Method method, const google::protobuf::MessageLite& request) {
  switch (method) {
    case pb::CREATE: return static_cast<const pb::CreateRequest&>(request).name();
    case pb::MKDIR: return static_cast<const pb::MkdirRequest&>(request).name();
    case pb::MKNOD: return static_cast<const pb::MknodRequest&>(request).name();
    case pb::SYMLINK: return static_cast<const pb::SymlinkRequest&>(request).name();
    case pb::LINK: return static_cast<const pb::LinkRequest&>(request).new_name();
    case pb::UNLINK: return static_cast<const pb::UnlinkRequest&>(request).name();
    default: return "";
  }
}

// Returns whether a rename puts its source in the place of another inode.
bool Replaces(const View& view, const pb::RenameRequest& rename) {
  return (rename.flags() & RENAME_EXCHANGE) || std::ranges::any_of(view.changes(), [](const RecordChange& change) {
           if (change.key.kind() != KeyKind::kInode || !change.before) return false;
           return !change.record || static_cast<const pb::InodeRecord&>(*change.record).nlink() <
                                        static_cast<const pb::InodeRecord&>(*change.before).nlink();
         });
}

// A file that replaces another needs a full recall, for which its writer syncs it. A power cut could otherwise take
// both versions.
bool LeavesContent(const View& view, pb::Method method, const google::protobuf::MessageLite& request, bool unlinked) {
  if (method == pb::RENAME) return unlinked || !Replaces(view, static_cast<const pb::RenameRequest&>(request));
  if (method == pb::SET_ATTR) return !static_cast<const pb::SetAttrRequest&>(request).has_size();
  return method == pb::LINK || method == pb::UNLINK || method == pb::SET_XATTR || method == pb::REMOVE_XATTR;
}

// Returns whether the operation only adds names, or moves or removes those of non-directories.
bool KeepsPaths(const View& view, pb::Method method, const google::protobuf::MessageLite& request) {
  if (method != pb::RENAME) return !OnlyNameOf(method, request).empty();
  const auto& rename = static_cast<const pb::RenameRequest&>(request);
  return std::ranges::none_of(view.changes(), [&](const RecordChange& change) {
    if (change.key.kind() != KeyKind::kInode || !change.before) return false;
    const uint64_t inode = change.key.number(0);
    return S_ISDIR(static_cast<const pb::InodeRecord&>(*change.before).mode()) && inode != rename.parent() &&
           inode != rename.new_parent();
  });
}

}  // namespace

std::vector<InodeChange> InodeChangesOf(const View& view, pb::Method method, Call* call) {
  std::vector<InodeChange> changes;
  for (const RecordChange& change : view.changes()) {
    if (change.key.kind() != KeyKind::kInode) continue;
    InodeChange& one = changes.emplace_back(InodeChange{InodeId(change.key.number(0))});
    if (!change.before) continue;
    const auto& before = static_cast<const pb::InodeRecord&>(*change.before);
    const bool gone = !change.record || static_cast<const pb::InodeRecord&>(*change.record).trash().dormant();
    one.reaps = gone && before.nlink() == 0 && !S_ISDIR(before.mode());
    if (!call || gone) continue;
    const bool unlinked = static_cast<const pb::InodeRecord&>(*change.record).nlink() < before.nlink();
    if (S_ISREG(before.mode()) && LeavesContent(view, method, call->request(), unlinked))
      one.small = InodeChange::kAttributes;
    if (!S_ISDIR(before.mode())) continue;
    one.name = OnlyNameOf(method, call->request());
    one.keeps_paths = KeepsPaths(view, method, call->request());
    // Mix in the directory's change counter, so that each change of the same name gets a new value and other clients
    // are told again to drop the name. A client's own rename may have put it back into its kernel's cache meanwhile.
    if (!one.name.empty()) one.small = Checksum(one.name + "/" + std::to_string(before.change()));
  }
  return changes;
}

}  // namespace shoal::meta

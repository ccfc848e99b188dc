#include "metaserver/sessions/confinement.h"

#include "metaserver/namespace/key_root.h"

namespace shoal::meta {
namespace {

Status CheckInRootAt(View& view, const pb::Caller& caller, uint64_t snapshot, uint64_t inode) {
  TRY(ReadInRoot(view, caller, snapshot));
  return CheckInRoot(view, caller, InodeId(inode));
}

// Checks that the file is within the key's root, but allows unlocking one that has been moved out of it.
Status ConfineLock(View& view, pb::SetLockRequest& request) {
  const Status within = CheckInRoot(view, request.caller(), InodeId(request.inode()));
  if (within || view.abandoned() || !(request.unlock() || request.cancel())) return within;
  request.clear_keep();
  return {};
}

// Clears the parent directory and the inode in a BLAME request if they are outside the key's root. The request compares
// two points in time, `from` and `to`. For the directory it is enough to be inside at either time, since directories
// can't be moved into or out of a key's root. The inode must be inside at `to`, since a file can be moved out.
Status ConfineBlame(View& view, pb::BlameRequest& request) {
  const pb::Caller& caller = request.caller();
  TRY(ReadInRoot(view, caller, request.from()));
  TRY_ASSIGN(const bool directory_was, IsInRoot(view, caller, InodeId(request.parent())));
  TRY(ReadInRoot(view, caller, request.to()));
  TRY_ASSIGN(const bool directory_is, IsInRoot(view, caller, InodeId(request.parent())));
  TRY_ASSIGN(const bool inode_is, IsInRoot(view, caller, InodeId(request.inode())));
  if (!directory_was && !directory_is) request.clear_parent();
  if (!inode_is) request.clear_inode();
  return {};
}

// Checks that all inodes that the request names are within the key's root. Also refuses inode numbers that are not in
// use: a client with another root could create that inode while this request waits or holds a lock on it.
Status CheckNamed(View& view, const pb::Caller& caller, const NamedInodes& named) {
  TRY(ReadInRoot(view, caller, caller.snapshot()));
  for (const InodeId id : named.All()) {
    const Status within = CheckInRoot(view, caller, id);
    if (within) continue;
    const bool has_names = id.value == named.directory || id.value == named.new_directory;
    if (view.abandoned() || !has_names) return within;
    return Fail(ErrorCode::kNotFound, "the directory was removed, or is outside the key's root");
  }
  return {};
}

// Checks the request's inodes against the key's root. For methods without a case below, all named inodes are checked.
Status CheckRequest(View& view, pb::Method method, Call& call) {
  const pb::Caller& caller = *call.caller();
  NamedInodes named = call.named();
  switch (method) {
    case pb::CREATE:
    case pb::SYMLINK:
    // Check the new inode's number here only if that inode already exists. Otherwise View::NewInodeId checks it.
    case pb::MKDIR:
      if (caller.mounted_root() && named.inode)
        return Fail(ErrorCode::kAccessDenied, "a lent key can't choose inode numbers");
      if (caller.late()) {
        TRY_ASSIGN(const pb::InodeRecord* made, view.GetInode(InodeId(named.inode)));
        if (made) break;
      }
      named.inode = 0;
      break;
    case pb::UNLINK:
    case pb::RMDIR:
    case pb::RENAME:
      named.inode = 0;
      break;  // the inode needs no check, as it is only compared with the inode that the name refers to
    // Check only the directory. The other inodes are checked as they are read, since other clients may have removed
    // them.
    case pb::REMOVE_TREE: named = {.directory = named.directory}; break;
    case pb::SET_LOCK: return ConfineLock(view, static_cast<pb::SetLockRequest&>(call.request()));
    case pb::BLAME: return ConfineBlame(view, static_cast<pb::BlameRequest&>(call.request()));
    case pb::STAT_FS: named.inode = static_cast<const pb::StatFsRequest&>(call.request()).inode(); break;
    case pb::CLONE_RANGE: {
      const auto& request = static_cast<const pb::CloneRangeRequest&>(call.request());
      TRY(CheckInRootAt(view, caller, request.source_snapshot(), request.source()));
      break;
    }
    case pb::LIST_CHANGES: {
      const auto& request = static_cast<const pb::ListChangesRequest&>(call.request());
      TRY(ReadInRoot(view, caller, request.to()));
      return CheckInRootAt(view, caller, request.from(), request.inode());
    }
    default: break;
  }
  return CheckNamed(view, caller, named);
}

}  // namespace

Status CheckConfined(View& view, pb::Method method, Call& call) {
  TRY_ASSIGN(const bool there, IsKeyRoot(view, InodeId(call.caller()->root())));
  if (!there && !call.caller()->mounted_root()) {
    return Fail(ErrorCode::kAccessDenied,
                "the directory of this key was removed, or restored from an older backup: ask for a new key");
  }
  TRY(CheckRequest(view, method, call));
  return view.ReadAt(call.caller()->snapshot());
}

}  // namespace shoal::meta

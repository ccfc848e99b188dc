#include "metaserver/sessions/key_rights.h"

#include "common/rpc/client_key.h"
#include "metaserver/namespace/gates.h"
#include "metaserver/namespace/key_root.h"
#include "metaserver/namespace/permission.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {
namespace {

Status CheckSearch(View& view, const pb::Caller& caller, InodeId id);

// The directories above a key's root are not its user's concern.
bool IsTopFor(const pb::Caller& caller, InodeId id) { return id == kRootInode || id.value == caller.root(); }

bool IsTopOfSnapshot(const View& view, InodeId id) {
  return view.snapshot() && view.areas().snapshots().at(view.snapshot()).area() == id.value;
}

// The way into a snapshot leads through the live directory.
Status CheckLiveSearch(View& view, const pb::Caller& caller, InodeId id) {
  const uint64_t snapshot = view.snapshot();
  TRY(view.ReadAt(0));
  const Status way = CheckSearch(view, caller, id);
  const Result<bool> passes = PassesGates(view, caller, view.areas().snapshots().at(snapshot).gates(), id);
  TRY(view.ReadAt(snapshot));
  TRY(passes);
  return *passes ? way : Fail(ErrorCode::kAccessDenied);
}

// Whether the caller may search this directory and all above it.
Status CheckSearch(View& view, const pb::Caller& caller, InodeId id) {
  for (;;) {
    TRY_ASSIGN(const pb::InodeRecord* directory, view.GetInode(id));
    if (!directory && view.snapshot()) return Fail(ErrorCode::kStale, "it is not in that snapshot");
    if (!directory) return {};  // removed: under nothing
    TRY(CheckAccess(caller, *directory, kExecute));
    if (IsTopOfSnapshot(view, id)) return CheckLiveSearch(view, caller, id);
    if (IsTopFor(caller, id)) return {};
    id = InodeId(directory->parent());
  }
}

Status CheckOpenable(const Sessions& sessions, View& view, const pb::Caller& caller, InodeId id) {
  TRY(CheckWay(sessions, view, caller, id));
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  return inode ? sessions.CheckOpened(caller, id, *inode) : Status();
}

Status CheckPath(View& view, const pb::Caller& caller, InodeId id) {
  if (IsTopFor(caller, id)) return {};
  if (IsTopOfSnapshot(view, id)) return CheckLiveSearch(view, caller, id);
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode || !inode->parent()) return {};  // gone, or not known (parents.h)
  Status way = CheckSearch(view, caller, InodeId(inode->parent()));
  for (int i = 0; !way && !view.abandoned() && i < inode->other_parents_size(); ++i)
    way = CheckSearch(view, caller, InodeId(inode->other_parents(i)));
  return way;
}

// A mount's kernel lets root through every directory, and the session's opens may be other users'. They must still
// count for what the mount does as root on those users' behalf, such as writing back.
bool IsRootsOwnAccess(const Sessions& sessions, pb::Method method, Call& call) {
  const Session* session =
      call.caller()->uid() == kNobody ? sessions.Find(SessionId(call.caller()->session())) : nullptr;
  if (!session || !session->rights || !session->rights->root_squash()) return false;
  if (method == pb::SET_ATTR) {
    const auto& request = static_cast<const pb::SetAttrRequest&>(call.request());
    return request.has_size() && !request.opened_for_write();
  }
  constexpr std::array kByPath{pb::OPEN,   pb::CREATE, pb::MKDIR,  pb::MKNOD,     pb::SYMLINK,     pb::LINK,
                               pb::UNLINK, pb::RMDIR,  pb::RENAME, pb::SET_XATTR, pb::REMOVE_XATTR};
  return std::ranges::count(kByPath, method) > 0;
}

}  // namespace

Status CheckWay(const Sessions& sessions, View& view, const pb::Caller& caller, InodeId id) {
  // Who has it open has come to it before.
  if (!view.snapshot() && sessions.Permitted(SessionId(caller.session()), id) != 0) return {};
  return CheckPath(view, caller, id);
}

void Squash(const pb::ClientRights& rights, pb::Caller* caller) {
  caller->set_read_only(rights.read_only());
  caller->set_root(rights.root());
  caller->set_lent(rights.lender() != 0);
  caller->set_mounted_root(rights.mounted_root());
  if (!rights.manage() || rights.lender()) caller->clear_overdraft();
  caller->set_squashed(rights.squash() || rights.root_squash());
  if (!caller->squashed()) return;
  if (rights.squash()) {
    caller->set_uid(rights.uid());
    caller->set_gid(rights.gid());
    *caller->mutable_groups() = rights.groups();
  } else {
    caller->set_uid(WithoutRoot(caller->uid()));
    caller->set_gid(WithoutRoot(caller->gid()));
    for (uint32_t& group : *caller->mutable_groups()) group = WithoutRoot(group);
  }
  caller->clear_capabilities();
  caller->clear_mapped_users();
  caller->clear_mapped_groups();
  caller->clear_unseen();
}

Status CheckReach(const Sessions& sessions, View& view, pb::Method method, Call& call) {
  const bool needs_open =
      method == pb::FSYNC || method == pb::REPORT_REPLICA || method == pb::SET_LOCK || method == pb::GET_LOCK;
  const bool by_root = IsRootsOwnAccess(sessions, method, call);
  for (InodeId id : call.named().All()) {
    if (by_root) {
      TRY(CheckPath(view, *call.caller(), id));
    }
    TRY(needs_open ? CheckOpenable(sessions, view, *call.caller(), id) : CheckWay(sessions, view, *call.caller(), id));
  }
  return {};
}

Status CheckLock(const Sessions& sessions, View& view, SessionId id, InodeId inode) {
  const Session* session = sessions.Find(id);
  if (!session || !session->rights) return NoSession();
  pb::Caller caller;
  caller.set_session(id.value);
  Squash(*session->rights, &caller);
  TRY_ASSIGN(const pb::InodeRecord* record, view.GetInode(inode));
  if (record || !view.file_system().hand_in_above) {  // else see foreign_claims.h
    TRY(CheckInRoot(view, caller, inode));
  }
  return session->rights->squash() ? CheckOpenable(sessions, view, caller, inode) : Status();
}

}  // namespace shoal::meta

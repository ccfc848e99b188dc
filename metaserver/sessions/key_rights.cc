#include "metaserver/sessions/key_rights.h"

#include <sys/stat.h>

#include "common/base/limits.h"
#include "common/cluster/acl.h"
#include "common/cluster/file_flags.h"
#include "common/rpc/client_key.h"
#include "common/rpc/methods.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/gates.h"
#include "metaserver/namespace/key_root.h"
#include "metaserver/namespace/permission.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {
namespace {

// Whose search permission lets a path check pass: only the caller's, or also that of any user other than root.
enum class Searcher { kCaller, kAnyUser };

Status CheckSearch(View& view, const pb::Caller& caller, InodeId id, Searcher searcher = Searcher::kCaller);

// Returns whether `id` is the root of the file system or of the caller's key. Permission checks stop there, since
// directories above a key's root don't apply to its user.
bool IsTopFor(const pb::Caller& caller, InodeId id) { return id == kRootInode || id.value == caller.root(); }

bool IsTopOfSnapshot(const View& view, InodeId id) {
  return view.snapshot() && view.areas().snapshots().at(view.snapshot()).area() == id.value;
}

// Checks access to `id`, the top directory of the snapshot that `view` reads. A snapshot is entered through the live
// directory, so the caller needs search permission on the live path. It also needs that permission on the directories
// above as they were when the snapshot was taken, which the snapshot stores as its `gates`.
Status CheckLiveSearch(View& view, const pb::Caller& caller, InodeId id) {
  const uint64_t snapshot = view.snapshot();
  TRY(view.ReadAt(0));
  const Status way = CheckSearch(view, caller, id);
  const Result<bool> passes = PassesGates(view, caller, view.areas().snapshots().at(snapshot).gates(), id);
  TRY(view.ReadAt(snapshot));
  TRY(passes);
  return *passes ? way : Fail(ErrorCode::kAccessDenied);
}

// Checks that the caller may search directory `id` and all directories above it.
Status CheckSearch(View& view, const pb::Caller& caller, InodeId id, Searcher searcher) {
  for (;;) {
    TRY_ASSIGN(const pb::InodeRecord* directory, view.GetInode(id));
    if (!directory && view.snapshot()) return Fail(ErrorCode::kStale, "it is not in that snapshot");
    if (!directory) return {};  // a removed directory has no ancestors to check
    if (searcher == Searcher::kCaller || !IsOpenToSomeUser(*directory, kExecute)) {
      TRY(CheckAccess(caller, *directory, kExecute));
    }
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

Status CheckPath(View& view, const pb::Caller& caller, InodeId id, Searcher searcher = Searcher::kCaller) {
  if (IsTopFor(caller, id)) return {};
  if (IsTopOfSnapshot(view, id)) return CheckLiveSearch(view, caller, id);
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  // Allow access if the inode is deleted, or if its parent directory is not recorded (parents.h).
  if (!inode || !inode->parent()) return {};
  Status way = CheckSearch(view, caller, InodeId(inode->parent()), searcher);
  for (int i = 0; !way && !view.abandoned() && i < inode->other_parents_size(); ++i)
    way = CheckSearch(view, caller, InodeId(inode->other_parents(i)), searcher);
  return way;
}

// Refuses another user's unlinked file to a key that names a user, if no directory is left to check and the session
// neither has the file open nor keeps it for its kernel. Only a guess of its number leads to such a file.
Status CheckOrphan(const Sessions& sessions, const Session* session, View& view, InodeId id) {
  if (!session || !session->rights || !session->rights->squash() || session->opens.contains(id)) return {};
  if (sessions.known().IsKnownTo(session->id, id)) return {};
  TRY_ASSIGN(const pb::InodeRecord* file, view.GetInode(id));
  if (IsGone(file) || file->nlink() > 0 || S_ISDIR(file->mode()) || file->uid() == session->rights->uid()) return {};
  if (!file->parent()) return Fail(ErrorCode::kAccessDenied);
  TRY_ASSIGN(const pb::InodeRecord* directory, view.GetInode(InodeId(file->parent())));
  return directory ? Status() : Fail(ErrorCode::kAccessDenied);
}

// Returns the caller's session if its key squashes only root instead of naming a user, and null otherwise.
const Session* RootSquashing(const Sessions& sessions, const pb::Caller& caller) {
  const Session* session = sessions.Find(SessionId(caller.session()));
  return session && session->rights && session->rights->root_squash() ? session : nullptr;
}

// Returns whether the request comes from root (squashed to nobody) acting for itself on a path. Such a request needs a
// full path check even if the session has the file open: the client's kernel lets root through every directory, and the
// file may have been opened by another user. Returns false for what a mount does as root on behalf of users, such as
// writeback.
bool IsRootsOwnAccess(pb::Method method, Call& call) {
  if (call.caller()->uid() != kNobody) return false;
  if (method == pb::SET_ATTR) {
    const auto& request = static_cast<const pb::SetAttrRequest&>(call.request());
    return (request.has_size() || request.mtime_now()) && !request.opened_for_write();
  }
  // Before any user's write, the kernel removes the file's capability attribute as root. That is not root's own access.
  if (method == pb::REMOVE_XATTR)
    return static_cast<const pb::RemoveXattrRequest&>(call.request()).name() != kCapabilityXattr;
  constexpr std::array kByPath{pb::OPEN, pb::CREATE, pb::MKDIR, pb::MKNOD,  pb::SYMLINK,
                               pb::LINK, pb::UNLINK, pb::RMDIR, pb::RENAME, pb::SET_XATTR};
  return std::ranges::count(kByPath, method) > 0;
}

// Returns whether the request only reports an open that the client has already allowed from its cache, under a lease on
// the file. That lease is not recalled when a directory above loses its search permission, so the caller may no longer
// be able to reach the file.
bool ReportsOpen(pb::Method method, Call& call) {
  return method == pb::OPEN && static_cast<const pb::OpenRequest&>(call.request()).answered();
}

// Returns whether the request looks up "..". A mount does that to follow a working directory that another client has
// moved, perhaps to where its user has no access. The kernel resolves ".." itself, so the answer reveals nothing to
// programs.
bool AsksForParent(pb::Method method, Call& call) {
  return method == pb::LOOKUP && static_cast<const pb::LookupRequest&>(call.request()).name() == "..";
}

// Returns whether the request is a step in syncing bytes that the session has written to file `id`.
Result<bool> SyncsOwnWrite(View& view, const Session& session, pb::Method method, Call& call, InodeId id) {
  if (method != pb::FSYNC && method != pb::GET_EXTENTS && method != pb::REPORT_REPLICA) return false;
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (inode && IsLastChangeBy(session.author, *inode)) return true;
  if (method == pb::FSYNC) return false;
  const uint64_t index = method == pb::GET_EXTENTS
                             ? static_cast<const pb::GetExtentsRequest&>(call.request()).first_index()
                             : static_cast<const pb::ReportReplicaRequest&>(call.request()).index();
  TRY_ASSIGN(const pb::ChunkRecord* chunk, view.GetChunkAt(id, index));
  return chunk && std::ranges::count(chunk->writers(), session.id.value) > 0;
}

// Changes `caller` to the owner of file `id` (or its group, if root owns it), and checks access for a sync. The
// original caller may lack access: a sync can come after the close and a chmod. This
// is safe, since a key that squashes only root can claim to be the owner anyway.
Status ActAsOwner(const Sessions& sessions, View& view, pb::Caller* caller, InodeId id) {
  TRY(CheckPath(view, *caller, id, Searcher::kAnyUser));
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode) return {};
  if (inode->uid() != 0) caller->set_uid(inode->uid());
  else if (inode->gid() != 0) caller->set_gid(inode->gid());
  return sessions.CheckOpened(*caller, id, *inode);
}

// Checks a SET_LOCK request: the caller must be allowed to open the file. An unlock passes even without that
// permission, since a session can release only its own locks. But then `keep`, the client's request to manage the
// file's locks locally, is cleared.
Status CheckLockRequest(const Sessions& sessions, View& view, pb::SetLockRequest& request) {
  if (request.inode() == 0) return {};
  const Status openable = CheckOpenable(sessions, view, request.caller(), InodeId(request.inode()));
  if (openable || view.abandoned() || !request.unlock()) return openable;
  request.clear_keep();
  return {};
}

Status CheckReachOf(const Sessions& sessions, Leases& leases, View& view, pb::Method method, Call& call, InodeId id) {
  const pb::Caller& caller = *call.caller();
  // FSYNC of a directory needs no permission: it only syncs the metaserver's log, which anybody can do with SYNC_ALL.
  if (method == pb::FSYNC) {
    TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
    if (inode && S_ISDIR(inode->mode())) return {};
  }
  const bool needs_open = method == pb::FSYNC || method == pb::REPORT_REPLICA || method == pb::GET_LOCK;
  const Session* session = RootSquashing(sessions, caller);
  if (session && IsRootsOwnAccess(method, call)) {
    TRY(CheckPath(view, caller, id));
  } else if (caller.early() != 0 && HasTrait(method, kChanges) && method != pb::OPEN &&
             leases.WasGrantedExclusive(SessionId(caller.session()), id)) {
    return {};
  } else if (session && !view.snapshot() && sessions.Permitted(session->id, id) == 0) {
    if (ReportsOpen(method, call) || AsksForParent(method, call))
      return CheckPath(view, caller, id, Searcher::kAnyUser);
    TRY_ASSIGN(const bool syncs, SyncsOwnWrite(view, *session, method, call, id));
    if (syncs) return ActAsOwner(sessions, view, call.mutable_caller(), id);
  }
  return needs_open ? CheckOpenable(sessions, view, caller, id) : CheckWay(sessions, view, caller, id);
}

}  // namespace

Status CheckWay(const Sessions& sessions, View& view, const pb::Caller& caller, InodeId id) {
  if (view.snapshot()) return CheckPath(view, caller, id);
  // If the session was permitted to open the inode, its path has been checked already.
  const SessionId session(caller.session());
  if (sessions.Permitted(session, id) != 0) return {};
  TRY(CheckOrphan(sessions, sessions.Find(session), view, id));
  return CheckPath(view, caller, id, sessions.ClaimsAsAnyUser(session, id) ? Searcher::kAnyUser : Searcher::kCaller);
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
  caller->set_was_unseen(rights.root_squash() && (caller->unseen() || caller->was_unseen()));
  caller->clear_unseen();
  caller->clear_tops();
}

Status CheckReach(const Sessions& sessions, Leases& leases, View& view, pb::Method method, Call& call) {
  if (method == pb::SET_LOCK) return CheckLockRequest(sessions, view, static_cast<pb::SetLockRequest&>(call.request()));
  for (InodeId id : call.named().All()) {
    TRY(CheckReachOf(sessions, leases, view, method, call, id));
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
  // While clients may still replay changes lost in a power cut, the inode may be missing. Skip the check then;
  // DropForeignClaims removes locks outside the key's root later.
  if (record || !view.file_system().hand_in_above) {
    TRY(CheckInRoot(view, caller, inode));
  }
  return session->rights->squash() ? CheckOpenable(sessions, view, caller, inode) : Status();
}

}  // namespace shoal::meta

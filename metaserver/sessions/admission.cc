#include "metaserver/sessions/admission.h"

#include <fmt/format.h>

#include "common/rpc/client_key.h"
#include "metaserver/namespace/permission.h"
#include "metaserver/sessions/client_keys.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {
namespace {

void Squash(const pb::ClientRights& rights, pb::Caller* caller) {
  caller->set_read_only(rights.read_only());
  caller->set_squashed(rights.squash());
  if (!rights.squash()) return;
  caller->set_uid(rights.uid());
  caller->set_gid(rights.gid());
  *caller->mutable_groups() = rights.groups();
  caller->clear_capabilities();
  caller->clear_mapped_users();
  caller->clear_mapped_groups();
  caller->clear_unseen();
}

// Whether the caller may search this directory and all above it.
Status CheckSearch(View& view, const pb::Caller& caller, InodeId id) {
  for (;;) {
    TRY_ASSIGN(const pb::InodeRecord* directory, view.GetInode(id));
    if (!directory) return {};  // removed: under nothing
    TRY(CheckAccess(caller, *directory, kExecute));
    if (id == kRootInode) return {};
    id = InodeId(directory->parent());
  }
}

Status CheckWay(View& view, const pb::Caller& caller, InodeId id) {
  // Who has it open has come to it before.
  if (id == kRootInode || view.context().sessions->Permitted(SessionId(caller.session()), id) != 0) return {};
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode || !inode->parent()) return {};  // gone, or not known (parents.h)
  Status way = CheckSearch(view, caller, InodeId(inode->parent()));
  for (int i = 0; !way && !view.abandoned() && i < inode->other_parents_size(); ++i)
    way = CheckSearch(view, caller, InodeId(inode->other_parents(i)));
  return way;
}

Status CheckOpenable(View& view, const pb::Caller& caller, InodeId id) {
  TRY(CheckWay(view, caller, id));
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  return inode ? view.context().sessions->CheckOpened(caller, id, *inode) : Status();
}

}  // namespace

Status Admit(MetaContext& context, const pb::ClientRights& rights, pb::Method method, Call& call) {
  TRY(context.client_keys->Check(rights));
  if (method == pb::OPEN_SESSION) return {};  // a session that is not its own it does not get
  if (const SessionId id = call.session()) {
    const Session* session = context.sessions->Find(id);
    if (!session || session->client_key != rights.serial()) return NoSession();
  } else if (call.caller()) {
    return Fail(ErrorCode::kAccessDenied, fmt::format("with the client key '{}' this takes a session", rights.name()));
  }
  if (pb::Caller* caller = call.mutable_caller()) Squash(rights, caller);
  return {};
}

Status AdmitAgain(MetaContext& context, SessionId id, pb::Method method, const pb::Recipe& recipe, Call& call) {
  const Session* session = context.sessions->Find(id);
  if (!session || session->client_key == 0) return {};
  if (!session->rights) return NoSession();
  TRY(CheckMethod(*session->rights, method));
  if (!context.client_keys->IsOurs(*call.caller(), recipe))
    return Fail(ErrorCode::kAccessDenied, "the answer that was handed in is not this metaserver's");
  return Admit(context, *session->rights, method, call);
}

Status CheckReach(View& view, pb::Method method, const Call& call) {
  const bool needs_open =
      method == pb::FSYNC || method == pb::REPORT_REPLICA || method == pb::SET_LOCK || method == pb::GET_LOCK;
  for (InodeId id : call.named()) {
    TRY(needs_open ? CheckOpenable(view, *call.caller(), id) : CheckWay(view, *call.caller(), id));
  }
  return {};
}

Status CheckLock(View& view, SessionId id, InodeId inode) {
  const Session* session = view.context().sessions->Find(id);
  if (!session || !session->rights) return NoSession();
  pb::Caller caller;
  caller.set_session(id.value);
  Squash(*session->rights, &caller);
  return CheckOpenable(view, caller, inode);
}

}  // namespace shoal::meta

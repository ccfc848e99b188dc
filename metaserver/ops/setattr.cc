// SET_ATTR: chmod, chown, truncate, utimens, in one batch.
#include <linux/capability.h>
#include <sys/stat.h>

#include <algorithm>

#include "common/base/limits.h"
#include "common/cluster/acl.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/file_flags.h"
#include "metaserver/namespace/key_root.h"
#include "metaserver/namespace/xattrs.h"
#include "metaserver/ops/ops.h"
#include "metaserver/ops/parts.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/chunk_hooks.h"

namespace shoal::meta {
namespace {

using Request = pb::SetAttrRequest;

Status CheckOwnership(const pb::Caller& caller, const Request& request, const pb::InodeRecord& inode) {
  if (request.has_mode() && !MayActAsOwner(caller, inode))
    return Fail(ErrorCode::kNotPermitted, "only the owner can change the mode");
  if (IsCapable(caller, CAP_CHOWN, inode)) return {};
  const bool owner = caller.uid() == inode.uid();
  if (request.has_uid() && (!owner || request.uid() != inode.uid())) {
    return Fail(ErrorCode::kNotPermitted, "only the superuser can change the owner");
  }
  if (request.has_gid() && (!owner || (request.gid() != inode.gid() && !InGroup(caller, request.gid())))) {
    return Fail(ErrorCode::kNotPermitted, "only the owner can change the group, to one of their own groups");
  }
  return {};
}

// The client has opened it to write, and was permitted to do that then. Not all are believed.
bool IsOpenToWrite(const Namespace& ns, View& view, const Request& request, const pb::InodeRecord& inode) {
  if (!request.opened_for_write() || !view.caller().squashed()) return request.opened_for_write();
  return ns.sessions.CheckOpened(view.caller(), InodeId(request.inode()), inode, kWrite).has_value();
}

Status CheckWrite(const Namespace& ns, View& view, const Request& request, const pb::InodeRecord& inode) {
  return IsOpenToWrite(ns, view, request, inode) ? Status() : CheckAccess(view.caller(), inode, kWrite);
}

Status CheckTimes(const Namespace& ns, View& view, const Request& request, const pb::InodeRecord& inode) {
  const pb::Caller& caller = view.caller();
  const bool set = (request.has_atime_ns() && !request.atime_now()) || (request.has_mtime_ns() && !request.mtime_now());
  const bool any = set || request.atime_now() || request.mtime_now();
  if (!any || MayActAsOwner(caller, inode)) return {};
  // "Now" for both, or along with a truncation: who may write may do that.
  const bool touch = (request.atime_now() && request.mtime_now()) || request.has_size();
  if (set || !touch) return Fail(ErrorCode::kNotPermitted, "only the owner can set times");
  return CheckWrite(ns, view, request, inode);
}

// touch(1), which an append-only file allows.
bool OnlySetsNow(const Request& request) {
  return !request.has_mode() && !request.has_uid() && !request.has_gid() && !request.has_size() &&
         !(request.has_atime_ns() && !request.atime_now()) && !(request.has_mtime_ns() && !request.mtime_now());
}

Status CheckSize(const Namespace& ns, View& view, const Request& request, const pb::InodeRecord& inode) {
  if (!request.has_size()) return {};
  if (S_ISDIR(inode.mode())) return Fail(ErrorCode::kIsDirectory);
  if (!S_ISREG(inode.mode())) return Fail(ErrorCode::kInvalidArgument, "not a regular file");
  if (request.size() > kMaxFileSize) return Fail(ErrorCode::kFileTooBig);
  return CheckWrite(ns, view, request, inode);
}

// A recall costs others a round trip, so they keep an access time that is nearly right.
bool IsNearlyRight(const pb::InodeRecord& inode, int64_t atime_ns) {
  constexpr int64_t kNearlyNs = 3'600'000'000'000;
  return atime_ns < INT64_MIN + kNearlyNs || atime_ns - kNearlyNs < inode.atime_ns();
}

// A mount sends access times as root, for all its users. With root squashed, it could still act as the owner.
Status CheckMayHaveRead(const Namespace& ns, View& view, InodeId id, const pb::InodeRecord& inode) {
  if (!view.caller().squashed()) return {};
  const Session* session = ns.sessions.Find(view.session());
  if (session && session->rights && session->rights->root_squash() && (inode.uid() != 0 || inode.gid() != 0)) return {};
  return ns.sessions.CheckOpened(view.caller(), id, inode, kRead);
}

// Implicit changes of atime by reading: no permission, no ctime.
Status LazyAtimes(const Namespace& ns, View& view, const Request& request, pb::AttrResponse& response) {
  constexpr int kMostAtimes = 1024;
  if (request.atimes_size() > kMostAtimes) return Fail(ErrorCode::kInvalidArgument, "too many access times");
  for (const auto& one : request.atimes()) view.Want<pb::InodeRecord>(InodeKey(InodeId(one.inode())));
  bool nearly_right = true;
  for (const auto& one : request.atimes()) {
    const InodeId id(one.inode());
    TRY_ASSIGN(const bool within, IsInRoot(view, view.caller(), id));
    TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
    // A reader who may change nothing must not keep a file from ageing by a time in the future.
    const int64_t atime_ns = view.caller().read_only() ? std::min(one.atime_ns(), view.now_ns()) : one.atime_ns();
    if (!within || !inode || atime_ns <= inode->atime_ns()) continue;
    if (!CheckMayHaveRead(ns, view, id, *inode)) continue;
    const bool leaves_caches = IsNearlyRight(*inode, atime_ns);
    if (!leaves_caches && request.hurried()) ns.leases.ChangeFirst(view, view.session(), id);
    nearly_right &= leaves_caches;
    view.MutableInode(id)->set_atime_ns(atime_ns);
    response.add_touched(id.value);
  }
  if (nearly_right) view.LeaveCaches();
  return {};
}

void ApplyOwner(const Namespace& ns, View& view, const Request& request, pb::InodeRecord* inode) {
  const pb::Caller& caller = view.caller();
  // chown(2) to nobody looks like this, too, and others have no right to that.
  const bool may_clear =
      MayActAsOwner(caller, *inode) || request.has_size() || IsOpenToWrite(ns, view, request, *inode);
  if (request.has_uid() || request.has_gid()) ClearSetIds(caller, inode);
  if (request.has_uid()) inode->set_uid(request.uid());
  if (request.has_gid()) inode->set_gid(request.gid());
  if (request.has_mode()) {
    uint32_t mode = request.mode() & 07777;
    if (!MaySetGroupId(caller, *inode)) mode &= ~S_ISGID;
    inode->set_mode((inode->mode() & S_IFMT) | mode);
    if (!inode->access_acl().empty()) inode->set_access_acl(AclAfterChmod(mode, inode->access_acl()));
  } else if ((request.kill_suid_sgid() && may_clear) || (request.has_size() && !IsCapable(caller, CAP_FSETID))) {
    ClearSetIds(caller, inode);
  }
}

void ApplyTimes(int64_t now, const Request& request, pb::InodeRecord* inode) {
  if (request.atime_now()) {
    inode->set_atime_ns(now);
  } else if (request.has_atime_ns()) {
    inode->set_atime_ns(request.atime_ns());
  }
  if (request.mtime_now() || (request.has_size() && !request.has_mtime_ns())) {
    inode->set_mtime_ns(now);
  } else if (request.has_mtime_ns()) {
    inode->set_mtime_ns(request.mtime_ns());
  }
}

}  // namespace

Status SetAttr(const Namespace& ns, View& view, const Request& request, pb::AttrResponse& response) {
  if (!request.atimes().empty()) return LazyAtimes(ns, view, request, response);
  if (view.caller().read_only()) return Fail(ErrorCode::kReadOnly, "the client's key is read-only");
  const InodeId id(request.inode());
  const pb::Caller& caller = view.caller();
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
  TRY(CheckUnchanged(view, *inode, request.change()));
  TRY(CheckFlags(view, id, *inode, FS_IMMUTABLE_FL | (OnlySetsNow(request) ? 0 : FS_APPEND_FL)));
  TRY(CheckOwnership(caller, request, *inode));
  TRY(CheckTimes(ns, view, request, *inode));
  TRY(CheckSize(ns, view, request, *inode));
  const bool content = request.has_size() || request.kill_suid_sgid();
  if (!S_ISDIR(inode->mode()) && (content || request.has_uid() || request.has_gid())) {  // as Linux's chown_common()
    TRY(DropCapability(view, id, *inode));
  }
  if (request.has_size()) {
    TRY(CheckWritable(ns, view));
    TRY(CheckNotRunning(ns, view, id, *inode));
    TRY(ns.leases.Truncate(view, view.session(), id, request.size()));
    TRY(view.WaitWhileBusy(id));
    TRY(ns.chunks.Truncate(view, id, request.size()));
  }
  pb::InodeRecord* changed = view.MutableInode(id);
  ApplyOwner(ns, view, request, changed);
  ApplyTimes(view.now_ns(), request, changed);
  TouchChanged(view, changed);
  return TellAttr(ns, view, id, *changed, response.mutable_attr());
}

}  // namespace shoal::meta

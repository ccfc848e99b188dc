// Asynchronous operations on a single inode: changing its attributes, and opening it.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/base/xattrs.h"
#include "client/cache/early.h"
#include "common/cluster/acl.h"
#include "common/cluster/posix_rules.h"

namespace shoal::client {

// Returns the inode's cached attributes if this client may change them without waiting for the metaserver, else null.
const Attr* AsyncOperations::OwnInode(const Cred& cred, InodeId id) const {
  const Attr* known = IsPossible(cred) ? core_.leases.Own(id) : nullptr;
  if (!known || known->nlink == 0 || !IsUnrestricted(*known)) return nullptr;
  // Writes and chown may clear set-ID bits, so leave files that have them to the metaserver.
  if (!S_ISDIR(known->mode) && (known->mode & kSpecialBits)) return nullptr;
  const StatePtr state = core_.Find(id);
  const bool is_changing = state && !state->IsClean() && (state->uncommitted.IsUnderWay() || state->writes_blocked);
  return is_changing ? nullptr : known;
}

// Changes the attributes in the cache, and sends the request in the background. Earlier writes may not be committed to
// the metaserver yet, and their commit must not override an mtime that this call sets. So that commit is made to carry
// the new mtime.
std::optional<Attr> AsyncOperations::SetAttr(const Cred& cred, pb::SetAttrRequest& request) {
  const Attr* known = request.has_size() ? nullptr : OwnInode(cred, InodeId(request.inode()));
  if (!known || (!S_ISDIR(known->mode) && (request.mode() & kSpecialBits))) return std::nullopt;
  const uint32_t gid = request.has_gid() ? request.gid() : known->gid;
  const bool stays_owner = cred.uid == known->uid && (!request.has_uid() || request.uid() == known->uid);
  const bool needs_group = gid != known->gid || (request.mode() & S_ISGID);
  if ((cred.uid != 0 && !stays_owner) || (needs_group && !IsMember(cred, gid))) return std::nullopt;
  // The new group may have reached its quota, which only root may exceed, so let the metaserver decide.
  if (gid != known->gid && cred.uid != 0 && !core_.credit.HasNoOwnerLimits(known->inode)) return std::nullopt;
  const std::optional<std::string_view> acl = request.has_mode() ? AclOf(*known, kAccessAcl) : std::string_view();
  if (!acl) return std::nullopt;
  const int64_t now = core_.session.Clock();
  Attr attr = *known;
  if (request.has_mode()) attr.mode = (attr.mode & S_IFMT) | request.mode();
  if (!acl->empty()) PutAcl(attr, kAccessAcl, AclAfterChmod(attr.mode, *acl));
  if (request.has_uid()) attr.uid = request.uid();
  attr.gid = gid;
  if (request.has_atime_ns() || request.atime_now()) attr.atime_ns = request.atime_now() ? now : request.atime_ns();
  const bool sets_mtime = request.has_mtime_ns() || request.mtime_now();
  if (sets_mtime) attr.mtime_ns = request.mtime_now() ? now : request.mtime_ns();
  attr.ctime_ns = now;
  ++attr.change;
  StatePtr state = core_.Find(attr.inode);
  if (state && !state->IsClean() && sets_mtime) {
    if (attr.mtime_ns == 0 || attr.mtime_ns > now) return std::nullopt;
    state->uncommitted.SetMtime(attr.mtime_ns);
  }
  request.set_change(known->change);
  Attr before = *known;
  ChangedTo(attr);
  calls_.Tell<pb::AttrResponse>(pb::SET_ATTR, std::move(request), cred, now, {attr}, std::move(before));
  return state ? WithLocal(*state, attr) : attr;
}

// Opens an inode on which the client has a lease, without waiting for the metaserver. The metaserver need not learn of
// the open until the file is removed or its permissions change, and other clients can do neither without recalling the
// lease. So a read-only open of a directory, or of a file whose chunk locations are cached, sends no message now,
// unless the client is disconnected. It is reported later, in no particular order with other requests, and only if the
// file stays open.
std::optional<Opened> AsyncOperations::Open(const Cred& cred, InodeId inode, int flags) {
  if (names_.HasRemovals() || core_.session.IsSquashed(cred)) return std::nullopt;
  if (core_.IsVirtual(inode) && cred.uid != 0) return std::nullopt;  // the live file's permissions count too
  const bool writes = (flags & O_ACCMODE) != O_RDONLY;
  const Attr* known = (flags & O_TRUNC) || core_.stopping ? nullptr : core_.leases.Find(inode);
  // A mount needs only the permissions of a directory that it opens, and a path lease is recalled if it is removed.
  if (!known && flags == (O_RDONLY | O_DIRECTORY) && !core_.stopping && core_.IsMount())
    known = core_.leases.FindPath(inode);
  const bool directory = known && S_ISDIR(known->mode) && !writes;
  if (!known || !(S_ISREG(known->mode) || directory) || known->nlink == 0) return std::nullopt;
  if (writes && (!core_.may_write || !core_.leases.Own(inode))) return std::nullopt;
  // Another client may be executing the file, which forbids opening it for writing. Only the metaserver knows.
  if (writes && IsExecutableFile(known->mode)) return std::nullopt;
  if ((flags & kOpenToExecute) && known->written_elsewhere) return std::nullopt;
  constexpr uint32_t kAccess[] = {R_OK, W_OK, R_OK | W_OK, R_OK | W_OK};
  if (!MayAccess(*known, cred, flags & kOpenToExecute ? X_OK : kAccess[flags & O_ACCMODE])) return std::nullopt;
  if (core_.WritesBack(inode)) return std::nullopt;
  StatePtr state = core_.State(inode);
  ApplyAttr(*state, *known);
  const bool all_known = directory || state->locations.Cover(state->size());
  const bool report = writes || !all_known || !core_.session.connected();
  const bool counted = !core_.IsVirtual(inode);
  if (report && !(counted && opens_.MayReport())) {
    core_.DropIfUnused(state);
    return std::nullopt;
  }
  Opened opened;
  opened.attr = WithLocal(*state, *known);
  opened.attr.leased = true;
  opened.handle = opens_.MakeHandle(state, cred, flags);
  if (report) {
    opens_.Report(state, cred, flags);
  } else if (counted) {
    opens_.ReportLater(state, cred);
  }
  return opened;
}

}  // namespace shoal::client

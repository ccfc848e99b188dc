// Early operations on one inode: its attributes, opening it.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/cache/early.h"
#include "common/cluster/posix_rules.h"

namespace shoal::client {

// What is written and not yet committed was written before, and its commit tells the time that is set here.
std::optional<Attr> EarlyOperations::SetAttr(const Cred& cred, pb::SetAttrRequest& request) {
  const Attr* known = request.has_size() || !IsPossible() ? nullptr : core_.leases.Own(InodeId(request.inode()));
  if (!known || known->nlink == 0 || !known->no_xattrs || ((known->mode | request.mode()) & kSpecialBits))
    return std::nullopt;
  const bool owner = cred.uid == known->uid && !request.has_uid() && !request.has_gid();
  if (cred.uid != 0 && !owner) return std::nullopt;
  const int64_t now = core_.session.Clock();
  Attr attr = *known;
  if (request.has_mode()) attr.mode = (attr.mode & S_IFMT) | request.mode();
  if (request.has_uid()) attr.uid = request.uid();
  if (request.has_gid()) attr.gid = request.gid();
  if (request.has_atime_ns() || request.atime_now()) attr.atime_ns = request.atime_now() ? now : request.atime_ns();
  const bool sets_mtime = request.has_mtime_ns() || request.mtime_now();
  if (sets_mtime) attr.mtime_ns = request.mtime_now() ? now : request.mtime_ns();
  attr.ctime_ns = now;
  ++attr.change;
  StatePtr state = core_.Find(attr.inode);
  if (state && !state->IsClean()) {
    if (state->uncommitted.IsUnderWay() || state->writes_blocked ||
        (sets_mtime && (attr.mtime_ns == 0 || attr.mtime_ns > now)))
      return std::nullopt;
    if (sets_mtime) state->uncommitted.SetMtime(attr.mtime_ns);
  }
  request.set_change(known->change);
  ChangedTo(attr);
  calls_.Tell<pb::AttrResponse>(pb::SET_ATTR, std::move(request), cred, now, {attr});
  return state ? WithLocal(*state, attr) : attr;
}

// That a file is open changes nothing, so it need not be told in order; but nobody may remove the file before. Others
// can't without asking for the lease: so a file whose chunks are known is opened and read without a word, and only
// reported if it stays open. So is a directory.
std::optional<Opened> EarlyOperations::Open(const Cred& cred, InodeId inode, int flags) {
  if (names_.HasRemovals()) return std::nullopt;
  const bool writes = (flags & O_ACCMODE) != O_RDONLY;
  const Attr* known = (flags & O_TRUNC) || core_.stopping ? nullptr : core_.leases.Find(inode);
  const bool directory = known && S_ISDIR(known->mode) && !writes;
  if (!known || !(S_ISREG(known->mode) || directory) || known->nlink == 0 || !known->no_xattrs) return std::nullopt;
  if (writes && (!core_.may_write || !core_.leases.Own(inode))) return std::nullopt;
  constexpr uint32_t kAccess[] = {R_OK, W_OK, R_OK | W_OK, R_OK | W_OK};
  if (!MayAccess(*known, cred, flags & kOpenToExecute ? X_OK : kAccess[flags & O_ACCMODE])) return std::nullopt;
  if (StatePtr there = core_.Find(inode); there && there->lease.IsRecalled()) return std::nullopt;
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

// CREATE: open(2) with O_CREAT, in one call: makes the file, opens it, and may allocate its first chunk.
#include <fcntl.h>
#include <sys/stat.h>

#include "common/cluster/posix_rules.h"
#include "metaserver/namespace/file_flags.h"
#include "metaserver/namespace/unlinked.h"
#include "metaserver/namespace/usage.h"
#include "metaserver/ops/ops.h"
#include "metaserver/ops/parts.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/mode.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/chunk_hooks.h"

namespace shoal::meta {
namespace {

void CountOpen(const Namespace& ns, View& view, InodeId id, uint32_t flags, uint32_t open_id) {
  if (view.snapshot()) return;                                // its files stay, open or not
  if (view.again() || view.caller().open_reported()) return;  // the session has told what it has open
  Sessions* sessions = &ns.sessions;
  SessionId session = view.session();
  const uint32_t access = view.caller().squashed() ? AccessOfOpenFlags(flags) : 0;
  view.OnApplied([sessions, session, id, access, flags, open_id](TxnId) {
    sessions->AddOpen(session, id, access);
    if (flags & kOpenToExecute) sessions->AddUse(session, id, FileUse::kExecuting, open_id);
    if ((flags & O_ACCMODE) != O_RDONLY) sessions->AddUse(session, id, FileUse::kWriting, open_id);
  });
}

// A client says that it has opened the file, or made it in a session that has ended. With a key that names a user, its
// word counts for nothing.
Status CheckClaim(const Namespace& ns, View& view, InodeId id, const pb::InodeRecord& inode, uint32_t flags,
                  uint32_t access) {
  if (!view.caller().squashed()) return {};
  TRY(CheckFlagsForOpen(view, id, inode, flags));
  return ns.sessions.CheckOpened(view.caller(), id, inode, access);
}

// Who opens a file for writing will want to gather what it writes.
LeaseMode LeaseOfOpen(const pb::InodeRecord& inode, uint32_t flags) {
  return S_ISREG(inode.mode()) && (flags & O_ACCMODE) != O_RDONLY ? LeaseMode::kExclusive : LeaseMode::kShared;
}

Status OpenExisting(const Namespace& ns, View& view, InodeId id, const pb::InodeRecord& inode,
                    const pb::CreateRequest& request, pb::OpenResponse& response) {
  if (S_ISDIR(inode.mode())) return Fail(ErrorCode::kIsDirectory);
  if (S_ISLNK(inode.mode())) return Fail(ErrorCode::kTooManySymlinks, "the name is a symbolic link");
  const uint32_t truncates = request.truncate() ? O_TRUNC : 0;
  if (request.open() || request.truncate()) {
    const uint32_t access = AccessOfOpenFlags(request.open_flags() | truncates);
    TRY(CheckFlagsForOpen(view, id, inode, request.open_flags() | truncates));
    TRY(CheckAccess(view.caller(), inode, access));
    if (access & kWrite) {
      TRY(CheckWritable(ns, view));
      TRY(CheckNotRunning(ns, view, id, inode));
    }
  }
  if (request.truncate() && S_ISREG(inode.mode())) {
    TRY(TruncateForOpen(ns, view, id));
    view.MutableInode(id)->clear_author();  // its client did not know the file, and may still buffer older writes
  }
  TRY_ASSIGN(const pb::InodeRecord* now, view.GetInode(id));
  TRY(TellAttr(ns, view, id, *now, response.mutable_attr(), LeaseOfOpen(*now, request.open_flags())));
  if (request.open()) {
    TRY(TellExtents(ns, view, id, *now, response.mutable_extents()));
    CountOpen(ns, view, id, request.open_flags() | truncates, request.open_id());
  }
  return {};
}

// What is left to do for a new file, named or not. `before`: it was made by the same request in a session that has
// ended.
Status OpenMade(const Namespace& ns, View& view, InodeId id, const pb::CreateRequest& request,
                pb::OpenResponse& response, bool before = false) {
  response.set_created(true);
  if (request.first_chunk() && !before) {
    TRY_ASSIGN(bool granted,
               ns.chunks.GrantFirstChunk(view, id, ChunkId(request.spare_chunk()), response.add_extents()));
    response.set_granted(granted);
    if (!granted) response.clear_extents();
  }
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (before) {
    TRY(TellExtents(ns, view, id, *inode, response.mutable_extents()));
  }
  TRY(TellAttr(ns, view, id, *inode, response.mutable_attr(), LeaseMode::kExclusive));  // nobody else knows of it
  response.set_spacious(ns.mode.spacious());
  if (request.open()) CountOpen(ns, view, id, request.open_flags(), request.open_id());
  return {};
}

// O_TMPFILE: it goes with its last close, unless LINK has given it a name.
Status CreateUnnamed(const Namespace& ns, View& view, const pb::CreateRequest& request, pb::OpenResponse& response) {
  if (!request.open())
    return Fail(ErrorCode::kInvalidArgument, "a file without a name must be opened when it is created");
  const InodeId parent(request.parent());
  TRY_ASSIGN(const pb::InodeRecord* directory, NeedDirectory(ns, view, parent, kWrite | kExecute));
  TRY_ASSIGN(NewInode made, MakeInode(view, parent, *directory, S_IFREG | (request.mode() & 07777), request.umask()));
  made.record->set_nlink(0);
  made.record->set_linkable(!request.exclusive());
  TRY_ASSIGN(const Quotas quotas, QuotasIn(view, parent));
  made.record->mutable_quotas()->Assign(quotas.begin(), quotas.end());
  BecomeOrphan(view, made.id);
  return OpenMade(ns, view, made.id, request, response);
}

}  // namespace

Status Create(const Namespace& ns, View& view, const pb::CreateRequest& request, pb::OpenResponse& response) {
  const InodeId parent(request.parent());
  const std::string& name = request.name();
  if (request.unnamed()) return CreateUnnamed(ns, view, request, response);
  TRY_ASSIGN(const pb::InodeRecord* before, MadeBefore(view, InodeId(request.inode())));
  if (before) {
    const InodeId made(request.inode());
    TRY(CheckClaim(ns, view, made, *before, request.open_flags(), AccessOfOpenFlags(request.open_flags())));
    return OpenMade(ns, view, made, request, response, true);
  }
  TRY(CheckName(name, ErrorCode::kIsDirectory));
  WantDentry(view, parent, name);
  TRY_ASSIGN(const pb::InodeRecord* directory, NeedDirectory(ns, view, parent, kExecute));
  TRY_ASSIGN(Dentry entry, FindDentry(view, parent, name));
  if (entry) {
    if (request.exclusive()) return Fail(ErrorCode::kExists);
    TRY_ASSIGN(const pb::InodeRecord* inode, NeedNamed(view, entry, name));
    return OpenExisting(ns, view, entry.inode, *inode, request, response);
  }
  TRY(NeedDirectory(ns, view, parent, kWrite | kExecute));
  const uint32_t mode = S_IFREG | (request.mode() & 07777);
  TRY_ASSIGN(NewInode made, MakeInode(view, parent, *directory, mode, request.umask(), InodeId(request.inode())));
  TRY(NameInode(view, parent, name, made));
  TRY(TellDirectory(ns, view, parent, response.mutable_directory()));
  return OpenMade(ns, view, made.id, request, response);
}

Status Open(const Namespace& ns, View& view, const pb::OpenRequest& request, pb::OpenResponse& response) {
  const InodeId id(request.inode());
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
  uint32_t access = AccessOfOpenFlags(request.flags());
  if ((request.flags() & kOpenToExecute) && access == kRead) access = kExecute;
  if (S_ISLNK(inode->mode())) return Fail(ErrorCode::kTooManySymlinks);
  if (S_ISDIR(inode->mode()) && (access & kWrite)) return Fail(ErrorCode::kIsDirectory);
  if (!request.answered()) {
    TRY(CheckFlagsForOpen(view, id, *inode, request.flags()));
    TRY(CheckAccess(view.caller(), *inode, access));
  } else {
    TRY(CheckClaim(ns, view, id, *inode, request.flags(), access));
  }
  if (access & kWrite) {
    TRY(CheckWritable(ns, view));
  }
  if ((access & kWrite) && !request.answered()) {
    TRY(CheckNotRunning(ns, view, id, *inode));
  }
  if (access == kExecute && !request.answered()) {
    TRY(ns.leases.CheckUnused(view, view.session(), id, FileUse::kWriting));
  }
  if ((request.flags() & O_TRUNC) && S_ISREG(inode->mode())) {
    TRY(TruncateForOpen(ns, view, id));
  }
  TRY_ASSIGN(const pb::InodeRecord* now, view.GetInode(id));
  TRY(TellAttr(ns, view, id, *now, response.mutable_attr(), LeaseOfOpen(*now, request.flags())));
  TRY(TellExtents(ns, view, id, *now, response.mutable_extents()));
  response.set_spacious(ns.mode.spacious());
  CountOpen(ns, view, id, request.flags(), request.open_id());
  return {};
}

}  // namespace shoal::meta

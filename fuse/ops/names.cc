// FUSE handlers for names: lookup, creation, linking, removal and renaming.
#include <linux/fs.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "fuse/ops/ops.h"

namespace shoal::fuse {
namespace {

// Retries a privileged caller's denied lookup as a user who may search the directory. The kernel lets root into every
// directory, but the client's key may not. If the lookup of a name in use fails, the kernel treats the name as removed,
// and unmounts whatever is mounted there (fuse_dentry_revalidate in Linux's fs/fuse/dir.c). Reveals only inodes that
// the kernel already knows, and fails with kAccessDenied for other names.
Task<Result<client::Attr>> LookUpInUse(MountFs& fs, CredPtr refused, InodeId parent, std::string name) {
  if (refused->uid != 0 && !refused->privileges) co_return Fail(ErrorCode::kAccessDenied);
  CO_TRY_ASSIGN(const client::Attr directory, co_await fs.engine().GetAttr(*refused, parent));
  const std::optional<client::Cred> user = AnyUserWhoMay(directory, X_OK);
  if (!user) co_return Fail(ErrorCode::kAccessDenied);
  Result<client::Attr> found = co_await fs.engine().Peek(*user, parent, name);
  if (found && fs.nodes().Knows(found->inode)) co_return found;
  co_return Fail(ErrorCode::kAccessDenied);
}

// Answers a lookup that has `found` an inode which a rename may hold under its former name. Returns false, and leaves
// the answer to the caller, for any other lookup.
Task<bool> AnswerIfMoved(MountFs& fs, Call& call, InodeId parent, const std::string& name,
                         const Result<client::Attr>& found, uint64_t unique) {
  using Answer = RenameSources::Answer;
  RenameSources& sources = fs.rename_sources();
  if (!found) {
    sources.Missing(parent, name, call.thread());
    co_return false;
  }
  const Answer answer = co_await sources.Found(call.cred(), parent, name, *found, call.thread());
  if (answer == Answer::kStale) call.Error(ESTALE);
  if (answer == Answer::kPlaceholder) {
    const uint64_t node = sources.NewPlaceholder(parent, found->inode, unique);
    if (!call.Placeholder(*found, node)) sources.Forgotten(node);
  }
  co_return answer != Answer::kInode;
}

Op Lookup(MountFs& fs, Call call, uint64_t node, std::string name) {
  call.Arm();
  const InodeId parent = fs.InodeOf(node);
  // The kernel looks up "." to resolve a file handle, even one of a non-directory (fuse_get_dentry() in Linux's
  // fs/fuse/inode.c).
  if (name == ".") {
    auto self = co_await fs.engine().GetAttr(call.cred(), parent);
    if (self) co_await fs.files().Prepare(&*self, call.thread(), KernelFiles::Use::kLookup);
    if (!self) call.Fail(self.error());
    // The inode may have got a new node id since the handle was made, and the kernel requires the same id.
    else if (fs.NodeOf(parent) != node) call.Error(ESTALE);
    else call.Entry(*self, {});
    co_return;
  }
  const NameLease lease(fs, parent);
  const uint64_t unique = fs.wire().unique;
  Result<client::Attr> attr = client::Attr();
  OwnWalk& walk = fs.working_dirs().walk();
  const bool is_own = walk.IsWalker(call.thread());
  if (is_own) attr = co_await walk.Lookup(parent, name);
  else attr = co_await fs.raced().Lookup(call.cred(), parent, name, call.thread(), unique);
  if (!is_own && co_await AnswerIfMoved(fs, call, parent, name, attr, unique)) co_return;
  if (!attr && attr.error().code == ErrorCode::kAccessDenied)
    attr = co_await LookUpInUse(fs, call.cred_ptr(), parent, name);
  if (attr && S_ISDIR(attr->mode) && name != "..") co_await fs.caches().Place(attr->inode, node, name, call.thread());
  if (attr) co_await fs.files().Prepare(&*attr, call.thread(), KernelFiles::Use::kLookup);
  if (attr) fs.databases().Named(parent, name, attr->inode);
  if (attr) call.Entry(*attr, lease.MayBeCached(name, attr->inode, call.thread()));
  else if (attr.error().code == ErrorCode::kNotFound) call.NoEntry(lease.MayBeCached(name, {}, call.thread()));
  else call.Fail(attr.error());
  if (attr) fs.files().FoundIn(attr->inode, parent);
  if (attr && S_ISDIR(attr->mode) && fs.IsLive(parent) && !lease.Holds()) fs.working_dirs().CheckLater();
}

void AnswerProbe(MountFs& fs, Call call, const std::string& name) {
  if (const std::optional<client::Attr> attr = fs.sizes().AnswerProbe(name, call.thread())) call.Entry(*attr, {});
  else call.Error(ENOENT);
}

void AnswerMade(MountFs& fs, Call& call, InodeId parent, const std::string& name, const NameLease& lease,
                const Result<client::Attr>& attr) {
  fs.freshness().Changed(parent);
  if (!attr) return void(call.Fail(attr.error()));
  fs.freshness().Changed(attr->inode);
  call.Entry(*attr, lease.MayBeCached(name, attr->inode, call.thread()));
}

Op Mkdir(MountFs& fs, Call call, uint64_t node, std::string name, uint32_t mode) {
  call.Arm();
  const InodeId parent = fs.InodeOf(node);
  const NameLease lease(fs, parent);
  auto attr = co_await fs.engine().Mkdir(call.cred(), parent, name, mode & 07777, call.umask());
  if (attr) fs.caches().moves().Placed(fs.NodeOf(attr->inode), node, name);
  if (attr) co_await fs.SyncNames(call.cred(), parent);
  AnswerMade(fs, call, parent, name, lease, attr);
}

Op Mknod(MountFs& fs, Call call, InodeId parent, std::string name, uint32_t mode, uint64_t rdev) {
  call.Arm();
  const NameLease lease(fs, parent);
  auto attr = co_await fs.engine().Mknod(call.cred(), parent, name, mode, rdev, call.umask());
  if (attr) co_await fs.SyncNames(call.cred(), parent);
  AnswerMade(fs, call, parent, name, lease, attr);
}

Op Symlink(MountFs& fs, Call call, InodeId parent, std::string name, std::string target) {
  call.Arm();
  const NameLease lease(fs, parent);
  auto attr = co_await fs.engine().Symlink(call.cred(), parent, name, target);
  if (attr) co_await fs.SyncNames(call.cred(), parent);
  AnswerMade(fs, call, parent, name, lease, attr);
}

Op Link(MountFs& fs, Call call, InodeId inode, InodeId new_parent, std::string new_name) {
  call.Arm();
  const NameLease lease(fs, new_parent);
  auto attr = co_await fs.engine().Link(call.cred(), inode, new_parent, new_name);
  if (attr) co_await fs.SyncNames(call.cred(), new_parent);
  if (attr) co_await fs.files().Prepare(&*attr, call.thread(), KernelFiles::Use::kForced);
  AnswerMade(fs, call, new_parent, new_name, lease, attr);
}

Op Readlink(MountFs& fs, Call call, InodeId inode) {
  call.Arm();
  auto target = co_await fs.engine().Readlink(call.cred(), inode);
  const bool gone = !target && target.error().code == ErrorCode::kStale;
  const std::string* kept = gone ? fs.raced().TargetOf(inode) : nullptr;
  if (gone && !kept) kept = fs.pins().TargetOf(inode);
  if (target) call.Text(target->c_str());
  else if (kept) call.Text(kept->c_str());
  else call.Fail(target.error());
}

void AnswerRemoved(MountFs& fs, Call& call, InodeId parent, const std::string& name, const Result<client::Attr>& attr) {
  fs.freshness().Changed(parent);
  if (!attr) return void(call.Fail(attr.error()));
  if (call.waiting()) fs.rename_sources().Locked(parent);
  fs.caches().Removed(parent, name, call.thread());
  fs.freshness().Changed(attr->inode);
  fs.removed().Lost(*attr);
  fs.caches().moves().Died(fs.NodeOf(attr->inode));
  call.Ok();
}

Op Unlink(MountFs& fs, Call call, InodeId parent, std::string name) {
  call.Arm();
  if (const Status allowed = co_await fs.databases().BeforeUnlink(call.cred(), parent, name, call.thread()); !allowed) {
    call.Fail(allowed.error());
    co_return;
  }
  co_await fs.pins().Refresh();
  client::Cred cred = call.cred();
  const Result<bool> locked = fs.companions().GuardsRemoval(parent, call.process());
  if (!locked) {
    call.Fail(locked.error());
    co_return;
  }
  cred.under_lock = *locked;
  auto attr = co_await fs.engine().Unlink(cred, parent, name);
  if (attr) co_await fs.SyncNames(call.cred(), parent);
  AnswerRemoved(fs, call, parent, name, attr);
}

Op Rmdir(MountFs& fs, Call call, InodeId parent, std::string name) {
  call.Arm();
  auto attr = co_await fs.engine().Rmdir(call.cred(), parent, name);
  if (attr) co_await fs.SyncNames(call.cred(), parent);
  AnswerRemoved(fs, call, parent, name, attr);
}

// Gets the lease on `parent` and checks that `name` there is `inode`. Returns false if that fails three times. After a
// rename, the kernel moves a cached name to its new directory, and without that directory's lease, another client could
// change the name unnoticed.
Task<bool> Confirm(MountFs& fs, CredPtr cred, InodeId parent, std::string name, InodeId inode) {
  constexpr int kTries = 3;
  for (int i = 0; i < kTries; ++i) {
    if (!fs.caches().TrustsNames(parent)) break;  // waiting for timeouts then costs nothing
    co_await fs.engine().LeaseNames(*cred, parent);
    const NameLease lease(fs, parent);
    Result<client::Attr> now = co_await fs.engine().Lookup(*cred, parent, name);
    if (now && now->inode == inode && lease.Holds()) co_return true;
  }
  co_return false;
}

// Renames, but refuses to replace a file if the calling process has lost its locks in the target directory. It would
// otherwise put outdated data in place of what the next lock holder has written.
Task<Result<client::Engine::Renamed>> GuardedRename(MountFs& fs, Call& call, InodeId parent, const std::string& name,
                                                    InodeId new_parent, const std::string& new_name, uint32_t flags) {
  client::Cred cred = call.cred();
  const bool replaces = !(flags & RENAME_NOREPLACE);
  const Result<bool> locked = replaces ? fs.companions().GuardsReplacement(new_parent, call.process()) : false;
  if (!locked && (flags & RENAME_EXCHANGE)) co_return Fail(locked.error());
  if (!locked) flags |= RENAME_NOREPLACE;
  cred.under_lock = locked.value_or(false);
  auto renamed = co_await fs.engine().Rename(cred, parent, name, new_parent, new_name, flags);
  if (!locked && !renamed && renamed.error().code == ErrorCode::kExists) co_return Fail(locked.error());
  co_return renamed;
}

Op Rename(MountFs& fs, Call call, uint64_t node, std::string name, uint64_t new_node, std::string new_name,
          uint32_t flags) {
  call.Arm();
  for (const uint64_t locked : {node, new_node}) {
    if (call.waiting()) fs.rename_sources().Locked(fs.InodeOf(locked));
  }
  if (!(flags & (RENAME_NOREPLACE | RENAME_EXCHANGE))) co_await fs.pins().Refresh();
  const InodeId parent = fs.InodeOf(node), new_parent = fs.InodeOf(new_node);
  if (!(flags & RENAME_NOREPLACE)) co_await fs.mappings().BeforeRename(call.cred(), parent, name);
  if (flags & RENAME_EXCHANGE) co_await fs.mappings().BeforeRename(call.cred(), new_parent, new_name);
  const NameLease from(fs, parent), to(fs, new_parent);
  std::optional<UnderWay::Mark> renaming;
  if (node != new_node) renaming.emplace(fs.caches().moves().renames());
  auto renamed = co_await GuardedRename(fs, call, parent, name, new_parent, new_name, flags);
  if (call.waiting()) fs.rename_sources().Locked(parent);  // for lookups that the kernel has made without the lock
  fs.freshness().Changed(parent);
  fs.freshness().Changed(new_parent);
  if (!renamed) {
    call.Fail(renamed.error());
    co_return;
  }
  fs.freshness().Changed(renamed->inode);
  fs.files().FoundIn(renamed->inode, new_parent);
  fs.caches().moves().Renamed(fs.NodeOf(renamed->inode), new_node, new_name);
  if (renamed->replaced.inode) fs.freshness().Changed(renamed->replaced.inode);
  if (flags & RENAME_EXCHANGE) fs.caches().moves().Renamed(fs.NodeOf(renamed->replaced.inode), node, name);
  else fs.caches().moves().Died(fs.NodeOf(renamed->replaced.inode));
  fs.removed().Lost(renamed->replaced);
  const bool exchange = (flags & RENAME_EXCHANGE) != 0;
  const bool cached = fs.caches().Moved(parent, name, new_parent, new_name, exchange, call.thread());
  // More renames may follow, and each cached name that they bring along would make this mount or another one wait.
  if (!to.Holds()) fs.caches().StopCaching(parent);
  bool sure = true;
  if (cached && !to.Holds() && !fs.caches().IsExpiring(new_parent))
    sure = co_await Confirm(fs, call.cred_ptr(), new_parent, new_name, renamed->inode);
  if (cached && exchange && !from.Holds() && !fs.caches().IsExpiring(parent) && sure)
    sure = co_await Confirm(fs, call.cred_ptr(), parent, name, renamed->replaced.inode);
  if (!sure) co_await fs.caches().OutwaitNames(new_parent);
  co_await fs.SyncNames(call.cred(), parent);
  if (new_parent != parent) co_await fs.SyncNames(call.cred(), new_parent);
  call.Ok();
}

void ForgetOne(MountFs& fs, uint64_t node, uint64_t count) {
  if (RenameSources::IsPlaceholder(node)) return fs.rename_sources().Forgotten(node);
  const InodeId inode = fs.InodeOf(node);
  if (!fs.nodes().Forget(node, count)) return fs.caches().moves().Declined(node);
  fs.caches().Forgotten(node);
  if (fs.nodes().Knows(inode)) return;
  fs.caches().Forgotten(inode);
  fs.removed().Forgotten(inode);
  fs.pins().Release(inode);
  fs.databases().Forgotten(inode);
  fs.files().Forgotten(inode);
  fs.engine().Forgotten(inode);
}

}  // namespace

void LookupHandler(fuse_req_t req, fuse_ino_t parent, const char* name) {
  MountFs& fs = FsOf(req);
  if (fs.sizes().IsProbe(name)) AnswerProbe(fs, Call(fs, req), name);
  else if (!fs.IsAboveTop(parent)) Lookup(fs, Call(fs, req), parent, name);
  else if (std::string_view(name) == kTopName) Lookup(fs, Call(fs, req), kTopNode, ".");
  else Call(fs, req).Error(ENOENT);
}

void ForgetHandler(fuse_req_t req, fuse_ino_t node, uint64_t count) {
  MountFs& fs = FsOf(req);
  ForgetOne(fs, node, count);
  fuse_reply_none(req);
}

void ForgetMultiHandler(fuse_req_t req, size_t count, fuse_forget_data* forgets) {
  MountFs& fs = FsOf(req);
  for (size_t i = 0; i < count; ++i) ForgetOne(fs, forgets[i].ino, forgets[i].nlookup);
  fuse_reply_none(req);
}

void MkdirHandler(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode) {
  MountFs& fs = FsOf(req);
  if (FailIfResent(req, parent, name)) return;
  Mkdir(fs, Call(fs, req), parent, name, mode);
}

void MknodHandler(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode, dev_t rdev) {
  MountFs& fs = FsOf(req);
  if (FailIfResent(req, parent, name)) return;
  Mknod(fs, Call(fs, req), fs.InodeOf(parent), name, mode, rdev);
}

void SymlinkHandler(fuse_req_t req, const char* target, fuse_ino_t parent, const char* name) {
  MountFs& fs = FsOf(req);
  if (FailIfResent(req, parent, name)) return;
  Symlink(fs, Call(fs, req), fs.InodeOf(parent), name, target);
}

void ReadlinkHandler(fuse_req_t req, fuse_ino_t node) {
  MountFs& fs = FsOf(req);
  Readlink(fs, Call(fs, req), fs.InodeOf(node));
}

void LinkHandler(fuse_req_t req, fuse_ino_t node, fuse_ino_t new_parent, const char* new_name) {
  MountFs& fs = FsOf(req);
  if (FailIfResent(req, new_parent, new_name)) return;
  Link(fs, Call(fs, req), fs.InodeOf(node), fs.InodeOf(new_parent), new_name);
}

void UnlinkHandler(fuse_req_t req, fuse_ino_t parent, const char* name) {
  MountFs& fs = FsOf(req);
  if (FailIfResent(req, parent, name)) return;
  Unlink(fs, Call(fs, req), fs.InodeOf(parent), name);
}

void RmdirHandler(fuse_req_t req, fuse_ino_t parent, const char* name) {
  MountFs& fs = FsOf(req);
  if (FailIfResent(req, parent, name)) return;
  Rmdir(fs, Call(fs, req), fs.InodeOf(parent), name);
}

void RenameHandler(fuse_req_t req, fuse_ino_t parent, const char* name, fuse_ino_t new_parent, const char* new_name,
                   unsigned flags) {
  MountFs& fs = FsOf(req);
  if (fs.wire().resent) fs.caches().DoubtName(new_parent, new_name);
  if (FailIfResent(req, parent, name)) return;
  Rename(fs, Call(fs, req), parent, name, new_parent, new_name, flags);
}

}  // namespace shoal::fuse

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
  else attr = co_await fs.engine().Lookup(call.cred(), parent, name);
  const client::Lookups::Found found(fs.engine().lookups(), attr ? attr->inode : InodeId());
  if (fs.names().IsDropping(node, name)) co_await fs.names().AwaitDrop();
  if (!is_own && co_await AnswerIfMoved(fs, call, parent, name, attr, unique)) co_return;
  if (!attr && attr.error().code == ErrorCode::kAccessDenied)
    attr = co_await LookUpInUse(fs, call.cred_ptr(), parent, name);
  if (attr && S_ISDIR(attr->mode) && name != "..") co_await fs.caches().Place(attr->inode, node, name, call.thread());
  if (attr) co_await fs.files().Prepare(&*attr, call.thread(), KernelFiles::Use::kLookup);
  if (attr) fs.databases().Named(parent, name, attr->inode);
  bool told = false;
  if (attr) told = call.Entry(*attr, lease.MayBeCached(name, attr->inode, call.thread()));
  else if (attr.error().code == ErrorCode::kNotFound) told = call.NoEntry(lease.MayBeCached(name, {}, call.thread()));
  else call.Fail(attr.error());
  if (told) fs.names().Told({node, std::move(name)}, attr ? &*attr : nullptr);
  if (attr) fs.files().FoundIn(attr->inode, parent);
  if (attr && S_ISDIR(attr->mode) && fs.IsLive(parent) && !lease.Holds()) fs.working_dirs().CheckLater();
}

void AnswerProbe(MountFs& fs, Call call, const std::string& name) {
  if (const std::optional<client::Attr> attr = fs.sizes().AnswerProbe(name, call.thread())) call.Entry(*attr, {});
  else call.Error(ENOENT);
}

// Answers the request that `make` executes, which adds `name` to the directory `node`.
template <typename Make>
Op AddName(MountFs& fs, Call call, uint64_t node, std::string name, Make make, bool is_link = false) {
  call.Arm();
  const InodeId parent = fs.InodeOf(node);
  const NameLease lease(fs, parent);
  const KernelNames::Changing changing(fs.names(), parent);
  Result<client::Attr> attr = co_await make(call, parent, name);
  fs.freshness().Changed(parent);
  if (!attr) co_return void(call.Fail(attr.error()));
  const client::Lookups::Found found(fs.engine().lookups(), attr->inode);
  if (S_ISDIR(attr->mode)) fs.caches().moves().Placed(fs.NodeOf(attr->inode), node, name);
  co_await fs.SyncNames(call.cred(), parent);
  if (is_link) co_await fs.files().Prepare(&*attr, call.thread(), KernelFiles::Use::kForced);
  fs.freshness().Changed(attr->inode);
  if (call.Entry(*attr, lease.MayBeCached(name, attr->inode, call.thread())))
    fs.names().Told({node, std::move(name)}, &*attr);
}

Op Readlink(MountFs& fs, Call call, InodeId inode) {
  call.Arm();
  auto target = co_await fs.engine().Readlink(call.cred(), inode);
  if (target) call.Text(target->c_str());
  else call.Fail(target.error());
}

void AnswerRemoved(MountFs& fs, Call& call, NodeName name, const Result<client::Attr>& attr) {
  const InodeId parent = fs.InodeOf(name.directory);
  fs.freshness().Changed(parent);
  if (!attr) return void(call.Fail(attr.error()));
  if (call.waiting()) fs.rename_sources().Locked(parent);
  fs.names().Changed({.from = std::move(name), .displaced = *attr, .thread = call.thread()}, call.waiting());
  call.Ok();
}

Op Unlink(MountFs& fs, Call call, uint64_t node, std::string name) {
  call.Arm();
  const InodeId parent = fs.InodeOf(node);
  const KernelNames::Changing changing(fs.names(), parent);
  if (const Status allowed = co_await fs.databases().BeforeUnlink(call.cred(), parent, name, call.thread()); !allowed) {
    call.Fail(allowed.error());
    co_return;
  }
  client::Cred cred = call.cred();
  const Result<bool> locked = fs.companions().GuardsRemoval(parent, call.process());
  if (!locked) {
    call.Fail(locked.error());
    co_return;
  }
  cred.under_lock = *locked;
  auto attr = co_await fs.engine().Unlink(cred, parent, name);
  if (attr) co_await fs.SyncNames(call.cred(), parent);
  AnswerRemoved(fs, call, {node, std::move(name)}, attr);
}

Op Rmdir(MountFs& fs, Call call, uint64_t node, std::string name) {
  call.Arm();
  const InodeId parent = fs.InodeOf(node);
  const KernelNames::Changing changing(fs.names(), parent);
  auto attr = co_await fs.engine().Rmdir(call.cred(), parent, name);
  if (attr) co_await fs.SyncNames(call.cred(), parent);
  AnswerRemoved(fs, call, {node, std::move(name)}, attr);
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
  const InodeId parent = fs.InodeOf(node), new_parent = fs.InodeOf(new_node);
  const KernelNames::Changing leaving(fs.names(), parent), entering(fs.names(), new_parent);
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
  const bool exchange = (flags & RENAME_EXCHANGE) != 0;
  const bool cached = fs.names().Changed({.from = {node, name},
                                          .moved = renamed->inode,
                                          .to = NodeName{new_node, new_name},
                                          .displaced = renamed->replaced,
                                          .exchange = exchange,
                                          .thread = call.thread()},
                                         call.waiting());
  // The kernel moves a cached name along, and no recall would expire it in a directory without a lease. More such
  // renames may follow.
  if (!to.Holds()) fs.caches().StopCaching(parent);
  if (cached && !to.Holds()) fs.caches().GuardNames(new_parent);
  if (cached && exchange && !from.Holds()) fs.caches().GuardNames(parent);
  co_await fs.SyncNames(call.cred(), parent);
  if (new_parent != parent) co_await fs.SyncNames(call.cred(), new_parent);
  call.Ok();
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
  fs.names().Forget(node, count);
  fuse_reply_none(req);
}

void ForgetMultiHandler(fuse_req_t req, size_t count, fuse_forget_data* forgets) {
  MountFs& fs = FsOf(req);
  for (size_t i = 0; i < count; ++i) fs.names().Forget(forgets[i].ino, forgets[i].nlookup);
  fuse_reply_none(req);
}

void MkdirHandler(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode) {
  MountFs& fs = FsOf(req);
  if (FailIfResent(req, parent, name)) return;
  AddName(fs, Call(fs, req), parent, name, [&fs, mode](Call& call, InodeId directory, const std::string& added) {
    return fs.engine().Mkdir(call.cred(), directory, added, mode & 07777, call.umask());
  });
}

void MknodHandler(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode, dev_t rdev) {
  MountFs& fs = FsOf(req);
  if (FailIfResent(req, parent, name)) return;
  AddName(fs, Call(fs, req), parent, name, [&fs, mode, rdev](Call& call, InodeId directory, const std::string& added) {
    return fs.engine().Mknod(call.cred(), directory, added, mode, rdev, call.umask());
  });
}

void SymlinkHandler(fuse_req_t req, const char* target, fuse_ino_t parent, const char* name) {
  MountFs& fs = FsOf(req);
  if (FailIfResent(req, parent, name)) return;
  auto make = [&fs, text = std::string(target)](Call& call, InodeId directory, const std::string& added) {
    return fs.engine().Symlink(call.cred(), directory, added, text);
  };
  AddName(fs, Call(fs, req), parent, name, std::move(make));
}

void ReadlinkHandler(fuse_req_t req, fuse_ino_t node) {
  MountFs& fs = FsOf(req);
  Readlink(fs, Call(fs, req), fs.InodeOf(node));
}

void LinkHandler(fuse_req_t req, fuse_ino_t node, fuse_ino_t new_parent, const char* new_name) {
  MountFs& fs = FsOf(req);
  if (FailIfResent(req, new_parent, new_name)) return;
  const auto make = [&fs, file = fs.InodeOf(node)](Call& call, InodeId directory, const std::string& added) {
    return fs.engine().Link(call.cred(), file, directory, added);
  };
  AddName(fs, Call(fs, req), new_parent, new_name, make, true);
}

void UnlinkHandler(fuse_req_t req, fuse_ino_t parent, const char* name) {
  MountFs& fs = FsOf(req);
  if (FailIfResent(req, parent, name)) return;
  Unlink(fs, Call(fs, req), parent, name);
}

void RmdirHandler(fuse_req_t req, fuse_ino_t parent, const char* name) {
  MountFs& fs = FsOf(req);
  if (FailIfResent(req, parent, name)) return;
  Rmdir(fs, Call(fs, req), parent, name);
}

void RenameHandler(fuse_req_t req, fuse_ino_t parent, const char* name, fuse_ino_t new_parent, const char* new_name,
                   unsigned flags) {
  MountFs& fs = FsOf(req);
  if (fs.wire().resent) fs.caches().DoubtName(new_parent, new_name);
  if (FailIfResent(req, parent, name)) return;
  Rename(fs, Call(fs, req), parent, name, new_parent, new_name, flags);
}

}  // namespace shoal::fuse

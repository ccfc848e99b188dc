// FUSE handlers for inode attributes, statfs and extended attributes.
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "client/base/xattrs.h"
#include "common/base/limits.h"
#include "common/cluster/acl.h"
#include "fuse/fs/convert.h"
#include "fuse/fs/self_copies.h"
#include "fuse/ops/ops.h"
#include "fuse/proc/files.h"

namespace shoal::fuse {
namespace {

// Returns what a path lease says of a directory, if that is all that `thread` needs. A GETATTR does not say whether it
// serves a permission check or a stat(2), which must show the current times. So this looks at the system call.
Task<std::optional<client::Attr>> PermissionsForWalk(MountFs& fs, InodeId directory, uint32_t thread) {
  const SystemCall made = co_await fs.processes().CallOf(thread);
  const client::Attr* known = made.WorksOnName() ? fs.engine().UsePathLease(directory) : nullptr;
  co_return known ? std::optional(*known) : std::nullopt;
}

Op Getattr(MountFs& fs, Call call, InodeId inode, KernelFiles::Use use) {
  call.Arm();
  if (fs.caches().HasDoubts()) co_await fs.caches().SettleDoubts();
  if (fs.caches().IsGuarded(inode)) co_await fs.caches().AwaitUnguarded(inode);
  std::optional<client::Attr> walked;
  if (fs.engine().FindPathLease(inode)) walked = co_await PermissionsForWalk(fs, inode, call.thread());
  Result<client::Attr> attr;
  if (walked) attr = std::move(*walked);
  else attr = co_await fs.engine().GetAttr(call.cred(), inode);
  if (attr && use == KernelFiles::Use::kCheck && fs.files().MayHideStores(*attr)) {
    const KernelFilePtr file = fs.files().Find(inode);
    if (file->pages.cached.length() > 0) co_await fs.pages().DropAll(*file);
    attr = co_await fs.engine().GetAttr(call.cred(), inode);
  }
  const client::Attr* left = attr || attr.error().code != ErrorCode::kStale ? nullptr : fs.removed().Find(inode);
  if (const int64_t* read = attr ? fs.engine().atimes().Find(inode) : nullptr)
    attr->atime_ns = std::max(attr->atime_ns, *read);
  if (attr) co_await fs.files().Prepare(&*attr, call.thread(), use);
  if (attr && use == KernelFiles::Use::kCheck) fs.caches().GivesPermissions(*attr, call.thread());
  if (attr) call.Attr(*attr);
  else if (left) call.Attr(*left);
  else call.Fail(attr.error());
}

client::Attr AttrAboveTop() {
  client::Attr attr;
  attr.inode = InodeId(kTopNode);
  attr.mode = S_IFDIR | 0700;
  attr.nlink = 1;
  attr.leased = true;
  return attr;
}

// Returns whether a truncation by `thread` seems to be the kernel's own cleanup, and must be refused. If an
// asynchronous write that extends a file fails, the kernel truncates the file to its last known size (fuse_direct_IO
// and fuse_do_truncate in Linux's fs/fuse/file.c). That looks like ftruncate(2) by the writing thread, and would cut
// off what other clients have appended since. The kernel ignores the answer. A real ftruncate that is mistaken for this
// gets EINTR, and works when retried.
Task<bool> IsOldSize(MountFs& fs, FileHandle& file, uint32_t thread) {
  if (file.failed_by != thread && std::ranges::find(file.writing, thread) == file.writing.end()) co_return false;
  file.failed_by.reset();
  if (fs.engine().HeldSince(file.inode(), file.leases)) co_return false;
  const SystemCall made = co_await fs.processes().CallOf(thread);
  co_return !made.Is(SYS_ftruncate);
}

Op Setattr(MountFs& fs, Call call, InodeId inode, client::AttrChange change, FileHandle* file) {
  call.Arm();
  std::optional<Using<FileHandle>> use;
  if (file) use.emplace(fs, file);
  if (file && change.size && co_await IsOldSize(fs, *file, call.thread())) {
    call.Error(EINTR);
    co_return;
  }
  if (change.size == 0) {
    const Status apart = co_await CheckNoSelfCopy(fs, inode, call.process());
    if (!apart) co_return void(call.Fail(apart.error()));
  }
  client::Handle* handle = file ? file->handle.get() : nullptr;
  if (file && change.size) {
    if (const Status allowed = co_await fs.databases().BeforeResize(*file); !allowed) {
      call.Fail(allowed.error());
      co_return;
    }
  }
  // Deal with a queued access time update first: send it now, unless this change sets the access time itself. Sent
  // later, it could undo this change, or be undone by it.
  if (const int64_t* read = fs.engine().atimes().Find(inode)) {
    const int64_t time = *read;
    fs.engine().atimes().Forget(inode);
    if (!change.atime_ns && !change.atime_now) co_await fs.engine().atimes().Touch(inode, time);
  }
  auto attr = co_await fs.engine().SetAttr(call.cred(), inode, change, handle);
  fs.freshness().Changed(inode);
  if (attr) co_await fs.files().Prepare(&*attr, call.thread(), KernelFiles::Use::kSet);
  const bool gone = !attr && attr.error().code == ErrorCode::kStale;
  const client::Attr* left = gone ? fs.removed().Change(inode, change, WallNanoseconds()) : nullptr;
  if (attr) call.Attr(*attr);
  else if (left) call.Attr(*left);
  else call.Fail(attr.error());
}

// With default_permissions the kernel checks access itself. This handler is for a kernel that sends ACCESS anyway.
Op Access(MountFs& fs, Call call, InodeId inode, int mask) {
  call.Arm();
  auto attr = co_await fs.engine().GetAttr(call.cred(), inode);
  if (!attr) call.Fail(attr.error());
  else call.Error(client::ModeAllows(*attr, call.cred(), static_cast<uint32_t>(mask) & 7) ? 0 : EACCES);
}

Op Statfs(MountFs& fs, Call call, InodeId inode) {
  call.Arm();
  // Fail statfs(2) for umount(8). If it succeeded, umount would take the type for plain "fuse" and skip the helper
  // umount.fuse.shoal, which waits for the flush (lookup_umount_fs_by_statfs() in util-linux's
  // libmount/src/context_umount.c).
  const uint32_t thread = call.thread();
  if (co_await fs.processes().Ask(false, [thread] { return ReadProc(thread, "comm") == "umount\n"; })) {
    call.Error(EOPNOTSUPP);
    co_return;
  }
  auto stat = co_await fs.engine().StatFs(call.cred(), inode);
  if (stat) call.StatFs(*stat);
  else call.Fail(stat.error());
}

// Answers GETXATTR or LISTXATTR with `data`. `size` is the caller's buffer size; 0 asks only for the length of the
// data.
void AnswerSized(Call& call, const char* data, size_t length, size_t size) {
  if (size == 0) call.Size(length);
  else if (length > size) call.Error(ERANGE);
  else call.Bytes(data, length);
}

Op Getxattr(MountFs& fs, Call call, InodeId inode, std::string name, size_t size) {
  call.Arm();
  // The kernel caches an ACL without a timeout, unless it is invalidated while the kernel waits for the answer
  // (__get_acl() in Linux's fs/posix_acl.c). That is safe only under a lease. So fetch the attributes, which bring a
  // lease, and invalidate the ACL below if the lease did not last.
  const bool is_acl = IsAclName(name);
  if (is_acl && !fs.engine().HeldSince(inode, fs.engine().LeaseClock()) && !fs.engine().FindPathLease(inode))
    (void)co_await fs.engine().GetAttr(call.cred(), inode);
  const client::Attr* directory = is_acl ? fs.engine().FindPathLease(inode) : nullptr;
  if (const std::optional<std::string_view> acl = directory ? client::AclOf(*directory, name) : std::nullopt) {
    if (acl->empty()) call.Error(ENODATA);
    else AnswerSized(call, acl->data(), acl->size(), size);
    co_return;
  }
  const uint64_t since = fs.engine().LeaseClock();
  auto value = co_await fs.engine().GetXattr(call.cred(), inode, name);
  if (is_acl && !fs.engine().HeldSince(inode, since)) fs.caches().DropAttributes(inode);
  // The kernel asks for the ACL before it lets a process into a removed directory, so answer "none" instead of ESTALE.
  const bool removed = !value && value.error().code == ErrorCode::kStale && fs.removed().Find(inode);
  if (removed) call.Error(ENODATA);
  else if (value) AnswerSized(call, value->data(), value->size(), size);
  else call.Fail(value.error());
}

Op Setxattr(MountFs& fs, Call call, InodeId inode, std::string name, std::string value, uint32_t flags) {
  call.Arm();
  Status status = co_await fs.engine().SetXattr(call.cred(), inode, name, value, flags);
  fs.freshness().Changed(inode);
  call.Answer(status);
}

Op Listxattr(MountFs& fs, Call call, InodeId inode, size_t size) {
  call.Arm();
  auto names = co_await fs.engine().ListXattr(call.cred(), inode);
  if (!names && names.error().code == ErrorCode::kStale && fs.removed().Find(inode)) names.emplace();
  if (!names) {
    call.Fail(names.error());
    co_return;
  }
  std::string list;
  for (const std::string& name : *names) list.append(name).push_back('\0');
  AnswerSized(call, list.data(), list.size(), size);
}

Op Removexattr(MountFs& fs, Call call, InodeId inode, std::string name) {
  call.Arm();
  // The kernel removes security.capability on behalf of any user who writes the file (file_remove_privs() in Linux's
  // fs/inode.c). The metaserver may refuse that user, so retry as root. That is safe, because the kernel itself
  // demands CAP_SETFCAP for any other removal.
  Status status = co_await fs.engine().RemoveXattr(call.cred(), inode, name);
  const bool refused =
      !status && (status.error().code == ErrorCode::kAccessDenied || status.error().code == ErrorCode::kNotPermitted);
  if (refused && name == "security.capability") {
    const client::Cred root;
    status = co_await fs.engine().RemoveXattr(root, inode, name);
  }
  fs.freshness().Changed(inode);
  call.Answer(status);
}

}  // namespace

void GetattrHandler(fuse_req_t req, fuse_ino_t node, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  if (fs.IsAboveTop(node)) return void(Call(fs, req).Attr(AttrAboveTop()));
  Getattr(fs, Call(fs, req), fs.InodeOf(node), info ? KernelFiles::Use::kRead : KernelFiles::Use::kCheck);
}

void SetattrHandler(fuse_req_t req, fuse_ino_t node, struct stat* attr, int to_set, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  client::AttrChange change = ToAttrChange(*attr, to_set, fs.wire().KillSuidSgid());
  if (info && change.size) NoteUser(*FileOf(req, info), req);
  Setattr(fs, Call(fs, req), fs.InodeOf(node), change, info ? FileOf(req, info) : nullptr);
}

void AccessHandler(fuse_req_t req, fuse_ino_t node, int mask) {
  MountFs& fs = FsOf(req);
  Access(fs, Call(fs, req), fs.InodeOf(node), mask);
}

void StatfsHandler(fuse_req_t req, fuse_ino_t node) {
  MountFs& fs = FsOf(req);
  Statfs(fs, Call(fs, req), fs.InodeOf(node));
}

void GetxattrHandler(fuse_req_t req, fuse_ino_t node, const char* name, size_t size) {
  MountFs& fs = FsOf(req);
  Getxattr(fs, Call(fs, req), fs.InodeOf(node), name, size);
}

void SetxattrHandler(fuse_req_t req, fuse_ino_t node, const char* name, const char* value, size_t size, int flags) {
  MountFs& fs = FsOf(req);
  if ((flags & XATTR_CREATE) && FailIfResent(req)) return;
  Setxattr(fs, Call(fs, req), fs.InodeOf(node), name, std::string(value, size), static_cast<uint32_t>(flags));
}

void ListxattrHandler(fuse_req_t req, fuse_ino_t node, size_t size) {
  MountFs& fs = FsOf(req);
  Listxattr(fs, Call(fs, req), fs.InodeOf(node), size);
}

void RemovexattrHandler(fuse_req_t req, fuse_ino_t node, const char* name) {
  MountFs& fs = FsOf(req);
  if (FailIfResent(req)) return;
  Removexattr(fs, Call(fs, req), fs.InodeOf(node), name);
}

}  // namespace shoal::fuse

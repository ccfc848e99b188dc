// The part of MountFs that tracks open files and directories, and restores them in the worker process that takes over
// the mount after a crash or an upgrade.
#include <fcntl.h>

#include <algorithm>

#include "client/state/core.h"
#include "client/state/inode_state.h"
#include "common/base/log.h"
#include "fuse/fs/call.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {

struct SavedFile {
  uint64_t number, handle;  // FileHandle::number, and the id of the engine's handle
  int32_t flags;
  uint16_t direct, released;
};
struct SavedDirectory {
  uint64_t number, handle, node;
};
struct SavedLockOwner {
  uint64_t file, owner;
};

Op ReleaseOp(MountFs& fs, client::HandlePtr handle) {
  InodeId inode = handle->inode();
  Status status = co_await fs.engine().Release(std::move(handle), false);
  if (!status) {
    LogWarning("inode {} was closed, but its last writes failed: {}", inode.value, ToString(status.error()));
  }
}

Op FindFormerHolders(MountFs& fs) { co_await fs.former_holders().LocksLost(); }

}  // namespace

Task<void> UnlockAll(MountFs& fs, CredPtr cred, FileHandle* file, uint64_t owner, bool flock) {
  co_await fs.mappings().BeforeClose(*file);
  client::LockRange all;
  Status unlocked = co_await fs.engine().Unlock(*cred, file->inode(), owner, flock, all);
  if (!unlocked) LogWarning("inode {}: unlocking at close failed: {}", file->inode().value, ToString(unlocked.error()));
}

Op UnlockAndRemove(MountFs& fs, FileHandle* file) {
  Using<FileHandle> use(fs, file);
  const CredPtr cred = std::make_shared<const client::Cred>(file->handle->cred());
  fs.closed_locks().Closed(*file);
  fs.RemoveFile(file);  // the handle stays valid until `use` is destroyed
  if (fs.engine().HoldsLocks(file->inode(), file->number, true)) co_await UnlockAll(fs, cred, file, file->number, true);
  const std::map<uint64_t, Record> owners = std::exchange(file->lock_owners, {});
  for (const auto& saved : owners) {
    // If this release is so late that a newer open file has locked under the same owner, the locks are that file's.
    const uint64_t owner = saved.first;
    if (fs.engine().HoldsLocks(file->inode(), owner, false) && !fs.IsLockOwner(file->inode(), owner))
      co_await UnlockAll(fs, cred, file, owner, false);
  }
}

FileHandle* MountFs::AddFile(uint64_t number, client::HandlePtr handle, int flags) {
  FileHandle& file = files_[number];
  file.number = number;
  file.handle = std::move(handle);
  handles_of_[file.inode()].insert(&file);
  file.kernel = kernel_files_.Open(file.inode(), flags);
  file.flags = flags;
  bool writable = (flags & O_ACCMODE) != O_RDONLY;
  // Use direct I/O also while a handle of this file that has lost a lock is still open. The kernel would serve cached
  // pages to that handle without asking the mount, which must refuse its reads.
  file.direct =
      (flags & O_DIRECT) || (writable && (flags & O_APPEND)) || file.handle->state()->lock_users.HasLostHandles();
  LockedMappings::ForgetLosses(file);
  file.leases = engine_.LeaseClock();
  file.record = ledger_.Put(RecordKind::kFile, SavedFile{number, file.handle->id(), flags, file.direct, 0});
  return &file;
}

DirHandle* MountFs::AddDir(uint64_t number, uint64_t node, client::HandlePtr handle) {
  DirHandle& dir = dirs_[number];
  dir.number = number;
  dir.handle = std::move(handle);
  dir.inode = InodeOf(node);
  dir.node = node;
  dir.record = ledger_.Put(RecordKind::kDirectory, SavedDirectory{number, dir.handle ? dir.handle->id() : 0, node});
  return &dir;
}

FileHandle* MountFs::FindFile(uint64_t number) {
  const auto found = files_.find(number);
  return found == files_.end() || found->second.released ? nullptr : &found->second;
}

DirHandle* MountFs::FindDir(uint64_t number) {
  const auto found = dirs_.find(number);
  return found == dirs_.end() ? nullptr : &found->second;
}

void MountFs::UndoOpen(uint64_t number) {
  if (FileHandle* file = FindFile(number)) RemoveFile(file);
  if (DirHandle* dir = FindDir(number)) RemoveDir(dir);
}

void MountFs::AddLockOwner(FileHandle& file, uint64_t owner) {
  const auto [at, is_new] = file.lock_owners.try_emplace(owner);
  if (is_new) at->second = ledger_.Put(RecordKind::kLockOwner, SavedLockOwner{file.number, owner});
}

bool MountFs::MayOwnLocks(const FileHandle& file) const {
  return !file.lock_owners.empty() || engine_.HoldsLocks(file.inode(), file.number, true);
}

bool MountFs::IsLockOwner(InodeId inode, uint64_t owner) const {
  return std::ranges::any_of(handles_of_.at(inode), [owner](const FileHandle* file) {
    return !file->released && file->lock_owners.contains(owner);
  });
}

void MountFs::BeginRelease(FileHandle& file) {
  if (file.record) file.record.body<SavedFile>().released = 1;
}

void MountFs::Drop(FileHandle* file) {
  const auto others = handles_of_.find(file->inode());
  others->second.erase(file);
  if (others->second.empty()) handles_of_.erase(others);
  databases_.Closed(*file);
  companions_.Closed(*file);
  closed_locks_.Gone(*file);
  kernel_files_.Close(*file->kernel, file->flags);
  client::HandlePtr handle = std::move(file->handle);
  files_.erase(uint64_t{file->number});
  ReleaseOp(*this, std::move(handle));
}

const FileHandle* MountFs::AnyHandle(InodeId inode) const {
  const auto found = handles_of_.find(inode);
  return found == handles_of_.end() ? nullptr : *found->second.begin();
}

const std::unordered_set<const FileHandle*>& MountFs::HandlesOf(InodeId inode) const {
  static const std::unordered_set<const FileHandle*> kNone;
  const auto found = handles_of_.find(inode);
  return found == handles_of_.end() ? kNone : found->second;
}

client::Cred MountFs::OpenerOf(InodeId inode) const {
  const FileHandle* open = AnyHandle(inode);
  return open ? open->handle->cred() : client::Cred();
}

client::Attr MountFs::Renewed(const client::Attr& attr) const {
  const FileHandle* open = AnyHandle(attr.inode);
  return open ? client::WithLocal(*open->handle->state(), attr) : attr;
}

void MountFs::RemoveFile(FileHandle* file) {
  file->released = true;
  if (file->users == 0) Drop(file);
}

void MountFs::Unuse(FileHandle* file) {
  closed_locks_.Unused();
  if (--file->users == 0 && file->released) Drop(file);
}

void MountFs::RemoveDir(DirHandle* dir) {
  dir->released = true;
  Use(dir);
  Unuse(dir);
}

void MountFs::Unuse(DirHandle* dir) {
  if (--dir->users > 0 || !dir->released) return;
  client::HandlePtr handle = std::move(dir->handle);
  dirs_.erase(uint64_t{dir->number});
  if (handle) ReleaseOp(*this, std::move(handle));
}

// Rebuilds the open files and directories from the records that the previous worker process left in shared memory.
// Keeps all records even if it fails, so that the next worker can try again.
Status MountFs::InheritHandles(client::Inheritance& inheritance) {
  bool complete = true;
  for (Record& record : ledger_.Inherit(RecordKind::kFile)) {
    const SavedFile& saved = record.body<SavedFile>();
    FileHandle& file = files_[saved.number];
    file.number = saved.number;
    file.handle = std::move(inheritance.handles[saved.handle]);
    file.flags = saved.flags;
    file.direct = saved.direct != 0;
    file.record = std::move(record);
    complete &= file.handle != nullptr;
    if (!file.handle) continue;
    handles_of_[file.inode()].insert(&file);
    file.kernel = kernel_files_.Open(file.inode(), file.flags);
  }
  for (Record& record : ledger_.Inherit(RecordKind::kDirectory)) {
    const SavedDirectory& saved = record.body<SavedDirectory>();
    DirHandle& dir = dirs_[saved.number];
    dir.number = saved.number;
    dir.handle = std::move(inheritance.handles[saved.handle]);
    dir.inode = InodeOf(saved.node);
    dir.node = saved.node;
    dir.record = std::move(record);
  }
  for (Record& record : ledger_.Inherit(RecordKind::kLockOwner)) {
    const auto [number, owner] = record.body<SavedLockOwner>();
    if (FileHandle* file = FindFile(number)) file->lock_owners[owner] = std::move(record);
  }
  return complete ? Status() : Fail(ErrorCode::kIo, "the mount's journal lacks an open file");
}

Status MountFs::Inherit(client::Inheritance& inheritance) {
  if (!inheritance.planned) nodes_.MarkInexact();
  names_.Inherit();
  caches_.Inherit();
  removed_.Inherit();
  rename_sources_.Inherit();
  TRY(InheritHandles(inheritance));
  std::vector<FileHandle*> released;
  for (auto& [number, file] : files_) {
    file.kernel->inherited = true;
    LockedMappings::Inherit(*file.kernel);
    if (file.kernel->saved.followed) follower_.Exposed(file.kernel);
    file.leases = file.kernel->shared ? 0 : engine_.LeaseClock();
    if (MayOwnLocks(file)) closed_locks_.Closed(file);  // its RELEASE may be on its way
    if (file.record.body<SavedFile>().released) released.push_back(&file);
  }
  FindFormerHolders(*this);
  engine_.Proceed();
  databases_.Inherit(inheritance);
  for (FileHandle* file : released) UnlockAndRemove(*this, file);
  for (auto& [id, handle] : inheritance.handles) {
    if (handle) ReleaseOp(*this, std::move(handle));
  }
  return {};
}

}  // namespace shoal::fuse

// FUSE handlers for fcntl(2) and flock(2) locks, which apply across all mounts (client/cache/locks.h).
#include <fcntl.h>
#include <linux/fuse.h>
#include <sys/file.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "client/state/inode_state.h"
#include "common/base/log.h"
#include "fuse/fs/convert.h"
#include "fuse/ops/ops.h"

namespace shoal::fuse {
namespace {

Op Getlk(MountFs& fs, Call call, FileHandle* file, uint64_t owner, client::LockRange range) {
  Using<FileHandle> use(fs, file);
  call.Arm();
  co_await fs.closed_locks().Await(*file);
  auto other = co_await fs.engine().GetLock(call.cred(), file->inode(), owner, range);
  if (!other) {
    call.Fail(other.error());
    co_return;
  }
  struct flock answer {};
  answer.l_type = F_UNLCK;
  if (*other) answer = FromLockRange(**other);
  call.Lock(answer);
}

bool HoldsExclusive(MountFs& fs, const FileHandle& file, uint64_t owner, bool flock) {
  return fs.engine().HoldsPartOf(file.inode(), owner, flock, {.exclusive = true});
}

// Returns whether taking the lock `range` gives up a lock that `owner` holds. That happens if a shared lock replaces an
// exclusive one, and with flock(2) also the other way round.
bool Releases(MountFs& fs, const FileHandle& file, uint64_t owner, bool flock, client::LockRange range) {
  if (range.exclusive && !flock) return false;
  range.exclusive = !range.exclusive;
  return fs.engine().HoldsPartOf(file.inode(), owner, flock, range);
}

// Acquires a lock and answers the request. `wait_id` identifies the wait for a blocking request, and is 0 for a
// non-blocking one.
Op SetLock(MountFs& fs, Call call, FileHandle* file, uint64_t owner, bool flock, client::LockRange range,
           uint64_t wait_id) {
  Using<FileHandle> use(fs, file);
  const UnderWay::Mark locking(file->locking);
  const CredPtr cred = call.cred_ptr();
  call.Arm(wait_id);
  // A blocking flock(2) has an owner of its own, and simply queues behind a lock that is being released.
  if (!flock || wait_id == 0) co_await fs.closed_locks().Await(*file);
  const bool was_exclusive = HoldsExclusive(fs, *file, owner, flock);
  Status status;
  if (std::exchange(file->owes_error, false)) status = LockedMappings::StoresLost();
  else if (Releases(fs, *file, owner, flock, range))
    status = co_await fs.mappings().BeforeRelease(*file, *cred, was_exclusive);
  // The wait may have been cancelled meanwhile. The engine can't notice that, since it has not been given `wait_id`
  // yet.
  if (status && wait_id != 0 && (call.interrupted() || !fs.lock_waits().Has(wait_id)))
    status = Fail(ErrorCode::kInterrupted);
  if (status) status = co_await fs.engine().SetLock(*cred, *file->handle, owner, flock, range, wait_id);
  while (wait_id != 0 && !status && status.error().code == ErrorCode::kInterrupted && !call.interrupted()) {
    co_await fs.lock_waits().Park(wait_id);
    if (call.interrupted()) break;
    status = co_await fs.engine().SetLock(*cred, *file->handle, owner, flock, range, wait_id);
  }
  const bool taken = status.has_value();
  if (taken && !flock) status = fs.companions().CheckLogLock(*file, range);
  if (status) fs.companions().Locked(*file, range);
  if (status) co_await fs.caches().DropAllOutdated(file->inode());
  if (status) status = co_await fs.mappings().AfterLock(*file, range.pid, range.exclusive && !was_exclusive);
  if (status && !flock) status = co_await fs.databases().Locked(*file, range, call.thread());
  if (status) fs.former_holders().Locked(*file, range);
  fs.lock_waits().End(wait_id);
  const bool answered = call.Answer(status);
  if (!taken || (answered && status)) co_return;
  // The lock was acquired, but the request has failed or its caller was killed. Release the lock if the request failed
  // or the file has been closed meanwhile, since nothing else would.
  const bool unowned = !status || file->released || (!flock && !file->lock_owners.contains(owner));
  if (unowned) status = co_await fs.engine().Unlock(*cred, file->inode(), owner, flock, range);
  if (!status)
    LogWarning("inode {}: giving back a lock that nobody has got failed: {}", file->inode().value,
               ToString(status.error()));
}

Op Unlock(MountFs& fs, Call call, FileHandle* file, uint64_t owner, bool flock, client::LockRange range) {
  Using<FileHandle> use(fs, file);
  const CredPtr cred = call.cred_ptr();
  call.Arm();
  const bool exclusive = HoldsExclusive(fs, *file, owner, flock);
  const Status stored = co_await fs.mappings().BeforeRelease(*file, *cred, exclusive);
  const Status unlocked = co_await fs.engine().Unlock(*cred, file->inode(), owner, flock, range);
  fs.former_holders().Unlocked(*file, range);
  call.Answer(stored ? unlocked : stored);
}

// Returns the pid in the current flock(2) request, which libfuse does not pass on.
uint32_t ProcessOfFlock(const Wire& wire) {
  if (wire.size < sizeof(fuse_in_header) + sizeof(fuse_lk_in)) return 0;
  return reinterpret_cast<const fuse_lk_in*>(wire.buffer.data() + sizeof(fuse_in_header))->lk.pid;
}

}  // namespace

void NoteUser(FileHandle& file, fuse_req_t req) {
  client::LockUsers& users = file.handle->state()->lock_users;
  // A lock request through this handle has already named the process.
  if (!users.TellsProcessesApart() || !file.lock_owners.empty()) return;
  if (const uint32_t process = FsOf(req).wire().caller->process) users.UsedBy(file.handle->number(), process);
}

void GetlkHandler(fuse_req_t req, fuse_ino_t, fuse_file_info* info, struct flock* lock) {
  MountFs& fs = FsOf(req);
  Getlk(fs, Call(fs, req), FileOf(req, info), info->lock_owner, ToLockRange(*lock));
}

void SetlkHandler(fuse_req_t req, fuse_ino_t, fuse_file_info* info, struct flock* lock, int sleep) {
  MountFs& fs = FsOf(req);
  Call call(fs, req);
  client::LockRange range = ToLockRange(*lock);
  FileHandle* file = FileOf(req, info);
  if (lock->l_type == F_UNLCK) return void(Unlock(fs, std::move(call), file, info->lock_owner, false, range));
  file->handle->state()->lock_users.UsedBy(file->handle->number(), range.pid);
  fs.AddLockOwner(*file, info->lock_owner);
  SetLock(fs, std::move(call), file, info->lock_owner, false, range, sleep ? fs.lock_waits().Begin() : 0);
}

void FlockHandler(fuse_req_t req, fuse_ino_t, fuse_file_info* info, int operation) {
  MountFs& fs = FsOf(req);
  Call call(fs, req);
  client::LockRange range;
  range.exclusive = (operation & LOCK_EX) != 0;
  range.pid = ProcessOfFlock(fs.wire());
  FileHandle* file = FileOf(req, info);
  if (operation & LOCK_UN) return void(Unlock(fs, std::move(call), file, file->number, true, range));
  SetLock(fs, std::move(call), file, file->number, true, range, operation & LOCK_NB ? 0 : fs.lock_waits().Begin());
}

}  // namespace shoal::fuse

// The part of DatabaseGuard that knows how LMDB opens and writes a database (mdb_env_open in its mdb.c).
//
// Each process holds a shared lock on exactly byte 0 of the lock file. The first one gets that lock exclusively, sets
// the file up, and then lowers the lock. Unless the process only reads, its thread opens the data file right after
// taking the lock. That order links the two files, whatever their names are. A commit writes through that handle. With
// MDB_WRITEMAP it stores into a mapping instead, unseen, but such a process sets the data file's size as it opens it.
#include <fcntl.h>
#include <linux/futex.h>
#include <pthread.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "client/session/lock_users.h"
#include "fuse/fs/database_guard.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {

constexpr uint32_t kLmdbMagic = 0xBEEFC0DE;  // at the start of the lock file, and behind the data file's page header
// The lock file begins with 20 bytes and the readers' mutex. The writers' mutex follows in the next cache line.
constexpr size_t kWriterMutexAt = (20 + sizeof(pthread_mutex_t) + 63) / 64 * 64;

using Head = std::array<uint32_t, kWriterMutexAt / sizeof(uint32_t) + 1>;

// Returns the file's first words, with zeros for those beyond its end.
Task<Result<Head>> ReadHead(MountFs& fs, FileHandle& handle) {
  Head head{};
  CO_TRY_ASSIGN(const Payload data, co_await fs.engine().Read(*handle.handle, 0, sizeof head));
  size_t at = 0;
  for (const Buffer& piece : data) {
    std::memcpy(reinterpret_cast<char*>(head.data()) + at, piece.data(), piece.size());
    at += piece.size();
  }
  co_return head;
}

Task<Result<bool>> IsDataFile(MountFs& fs, FileHandle& handle) {
  CO_TRY_ASSIGN(const Head head, co_await ReadHead(fs, handle));
  // A page header has 12 bytes in 32-bit programs, 16 in 64-bit ones, and 24 in LMDB 1.0.
  co_return head[3] == kLmdbMagic || head[4] == kLmdbMagic || head[6] == kLmdbMagic;
}

constexpr std::string_view kCannotOpen =
    "refused to open this LMDB database, because another machine is writing it, and LMDB's locks don't work between "
    "machines. Close it there first, or run all its programs on one mount";
constexpr std::string_view kCannotWrite =
    "refused to write this LMDB database, because another machine has it open, and LMDB's locks don't work between "
    "machines. Close it there first, or run all its programs on one mount";

}  // namespace

Task<Status> DatabaseGuard::Locked(FileHandle& handle, LockRange range, uint32_t thread) {
  if (range.end != 0 || (handle.flags & O_ACCMODE) != O_RDWR || !fs_.IsLive(handle.inode())) co_return Status();
  const std::optional<Use> known = Find(handle.inode().value, handle.number);
  if (known && known->role != Role::kUndecided) co_return Status();
  if (!range.exclusive) co_return co_await Join(handle, known.has_value(), thread);
  if (!known) Put({handle.inode().value, handle.number, thread, Role::kUndecided, true});
  co_return Status();
}

Task<Status> DatabaseGuard::Join(FileHandle& lock_file, bool first, uint32_t thread) {
  const InodeId database = lock_file.inode();
  CO_TRY_ASSIGN(Head head, co_await ReadHead(fs_, lock_file));
  if (first && head[0] == 0) {  // the magic number may still be in a dirty page
    co_await fs_.caches().Drop(database, false);
    CO_TRY_ASSIGN(head, co_await ReadHead(fs_, lock_file));
  }
  if (head[0] != kLmdbMagic) {
    Put({database.value, lock_file.number});
    co_return Status();
  }
  // A transaction on another machine may not have written anything yet. A process that waited here for its mutex would
  // never be woken.
  if (!first && locks_.Held(database) == Mode::kNone && (head.back() & FUTEX_TID_MASK) != 0)
    co_return Refuse(ErrorCode::kBusy, database, kCannotOpen);
  if (first) {
    CO_TRY(co_await ConfirmData(database));
  }
  Put({database.value, lock_file.number, thread, Role::kLockFile, !first});
  const Mode mode = first ? Needed(database) : Mode::kShared;
  const Status joined = co_await locks_.Raise(lock_file.handle->cred(), database, mode);
  if (joined) co_return joined;
  Erase(database.value, lock_file.number);
  if (joined.error().code != ErrorCode::kWouldBlock) co_return joined;
  co_return Refuse(ErrorCode::kBusy, database, kCannotOpen);
}

Task<Status> DatabaseGuard::ConfirmData(InodeId database) {
  for (Use use : UsesOf(database)) {
    FileHandle* handle = use.role == Role::kUndecidedData ? fs_.FindFile(use.handle) : nullptr;
    if (!handle) continue;
    const Using<FileHandle> in_use(fs_, handle);
    CO_TRY_ASSIGN(const bool is_data, co_await IsDataFile(fs_, *handle));
    use.role = Role::kData;
    if (is_data) Put(use);
    else Erase(use.database, use.handle);
  }
  co_return Status();
}

// Threads outside the mount's pid namespace all have the number 0. For them, any open in the lock file's directory may
// be that of the data file.
Task<Status> DatabaseGuard::LinkData(FileHandle& handle, uint32_t thread) {
  std::vector<Use> lock_files;
  for (auto at = expecting_.lower_bound({thread, 0, 0}); at != expecting_.end() && std::get<0>(*at) == thread; ++at)
    lock_files.push_back(*Find(std::get<1>(*at), std::get<2>(*at)));
  for (Use use : lock_files) {
    use.expects_data = false;
    if (thread != 0) Put(use);
  }
  if ((handle.flags & O_ACCMODE) != O_RDWR) co_return Status();
  std::erase_if(lock_files, [&](const Use& use) {
    const FileHandle* lock_file = fs_.FindFile(use.handle);
    if (!lock_file || lock_file->inode() == handle.inode()) return true;
    const InodeId here = handle.kernel->directory, there = lock_file->kernel->directory;
    return thread == 0 && here && there && here != there;
  });
  bool is_data = false;
  if (std::ranges::contains(lock_files, Role::kLockFile, &Use::role)) {
    CO_TRY_ASSIGN(is_data, co_await IsDataFile(fs_, handle));
  }
  for (const Use& use : lock_files) {
    if (use.role == Role::kUndecided) Put({use.database, handle.number, 0, Role::kUndecidedData});
    else if (is_data && Find(use.database, use.handle)) Put({use.database, handle.number, 0, Role::kData});
  }
  co_return Status();
}

bool DatabaseGuard::MayWrite(const FileHandle& handle) const {
  return std::ranges::all_of(UsesOf(handle), [this](const Use& use) {
    return use.role != Role::kData || (use.writes && locks_.Held(InodeId(use.database)) == Mode::kExclusive);
  });
}

Task<Status> DatabaseGuard::BeforeWrite(FileHandle& handle) {
  if (MayWrite(handle)) co_return Status();
  for (Use use : UsesOf(handle)) {
    const InodeId database(use.database);
    if (use.role != Role::kData) continue;
    // Without the lock, another machine may have written the database since this process opened it.
    if (locks_.Held(database) == Mode::kNone) co_return client::LockLost();
    use.writes = 1;
    Put(use);
    const Status raised = co_await locks_.Raise(fs_.OpenerOf(database), database, Mode::kExclusive);
    if (raised) continue;
    use.writes = 0;
    Put(use);
    if (raised.error().code != ErrorCode::kWouldBlock) co_return raised;
    co_return Refuse(ErrorCode::kBusy, handle.inode(), kCannotWrite);
  }
  co_return Status();
}

Task<Status> DatabaseGuard::BeforeResize(FileHandle& handle) {
  for (Use use : UsesOf(handle)) {
    use.writes = 1;
    if (use.role == Role::kUndecidedData) Put(use);  // Join will take the lock exclusively
  }
  return BeforeWrite(handle);
}

}  // namespace shoal::fuse

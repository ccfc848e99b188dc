// DatabaseGuard: keeps two mounts from corrupting an LMDB or Berkeley DB environment.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <tuple>
#include <unordered_map>
#include <vector>

#include "fuse/fs/mount_locks.h"
#include "fuse/state/ledger.h"

namespace shoal::fuse {

class MountFs;
struct FileHandle;

// These libraries order their processes by mutexes inside a shared mapping. Taking one is a store into a cached page,
// of which no mount hears, so it excludes nobody on another machine. The mount therefore recognises such a database,
// and refuses what is not safe, by a lock of its own (MountLocks). Processes on one mount are not restricted.
//
// - LMDB (database_guard_lmdb.cc): any number of mounts may have a database open, but a mount may write it only while
//   no other one has, and then keeps the others out until the writing processes have closed it. Error: kBusy.
// - Berkeley DB (database_guard_berkeley.cc): even readers change the environment's regions, so only one mount may have
//   them open. Error: kTextBusy, since the library would repeat a call that fails with EBUSY a hundred times.
//
// Each refusal is logged with its remedy. The state survives a hand-over. Owner: MountFs; used on the mount's event
// loop. A handle must stay valid until the coroutine that takes it has ended.
class DatabaseGuard {
 public:
  DatabaseGuard(MountFs& fs, EventLoop& loop, client::Engine& engine) : fs_(fs), locks_(loop, engine) {}

  // Call before telling the kernel that `name` in `directory` is `file`, and when the kernel has forgotten the file.
  void Named(InodeId directory, std::string_view name, InodeId file);
  void Forgotten(InodeId file) { regions_.erase(file); }
  Task<Status> BeforeUnlink(client::Cred cred, InodeId directory, std::string_view name, uint32_t thread);

  // Call before answering an open, or a request that has got an fcntl(2) lock. On failure, undo the request.
  Task<Status> Opened(FileHandle& handle, uint32_t thread);
  Task<Status> Locked(FileHandle& handle, LockRange range, uint32_t thread);
  // Returns true if BeforeWrite has nothing to do, so that a write through the handle need not wait.
  bool MayWrite(const FileHandle& handle) const;
  Task<Status> BeforeWrite(FileHandle& handle);
  Task<Status> BeforeResize(FileHandle& handle);
  void Closed(const FileHandle& handle);
  // Call once the handles of the mount's previous worker process are restored.
  void Inherit(const client::Inheritance& inheritance);

 private:
  using Mode = MountLocks::Mode;
  enum class Role : uint8_t {
    kUndecided,      // its byte 0 is locked exclusively, so it may be an LMDB lock file that is being set up
    kUndecidedData,  // opened next by the thread that has that lock
    kOther,          // its byte 0 is locked, but it is not LMDB's
    kLockFile,
    kData,
    kRegion,
  };
  // A handle's part in a database. A plain value, which is also the body of its record in the ledger.
  struct Use {
    uint64_t database = 0;  // the inode that carries the mount's lock: LMDB's lock file, or a region
    uint64_t handle = 0;    // FileHandle::number
    uint32_t thread = 0;    // if `expects_data`: the thread that has locked byte 0
    Role role = Role::kOther;
    bool expects_data = false;  // that thread's next open may be of the data file
    uint16_t writes = 0;        // nonzero if the handle needs the mount's lock exclusively
  };
  struct Entry {
    Use use;
    Record record;
  };
  // A file that has the name of a Berkeley DB region.
  struct Region {
    InodeId directory;
    Record record;
  };

  // ---- the table of uses (database_guard.cc) ----
  void Put(const Use& use);
  void Index(const Use& use, Record record);
  void Erase(uint64_t database, uint64_t handle);
  std::optional<Use> Find(uint64_t database, uint64_t handle) const;
  std::vector<Use> UsesOf(const FileHandle& handle) const;
  std::vector<Use> UsesOf(InodeId database) const;
  Mode Needed(InodeId database) const;
  void LowerSoon(const client::Cred& cred, InodeId database);
  // Logs and returns the error `code`, with the file's name before `why`.
  std::unexpected<Error> Refuse(ErrorCode code, InodeId file, std::string_view why) const;

  // ---- LMDB ----
  Task<Status> Join(FileHandle& lock_file, bool first, uint32_t thread);
  // Settles which of the files that were opened while the lock file was being set up are its data file.
  Task<Status> ConfirmData(InodeId database);
  Task<Status> LinkData(FileHandle& handle, uint32_t thread);

  // ---- Berkeley DB ----
  Task<Status> OpenRegion(FileHandle& handle, uint32_t thread);
  Task<Status> CheckBypass(FileHandle& handle, uint32_t thread);
  std::unexpected<Error> RefuseRegion(InodeId region, uint32_t thread);
  void InheritRegions();

  MountFs& fs_;
  MountLocks locks_;
  std::map<std::pair<uint64_t, uint64_t>, Entry> uses_;           // by database and handle
  std::set<std::pair<uint64_t, uint64_t>> by_handle_;             // handle and database
  std::set<std::tuple<uint32_t, uint64_t, uint64_t>> expecting_;  // thread, database and handle, if `expects_data`
  std::unordered_map<InodeId, Region> regions_;
  std::unordered_map<uint32_t, InodeId> refused_;  // for a thread, the region that it was last refused
};

}  // namespace shoal::fuse

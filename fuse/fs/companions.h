// Companions: finds the files that a database guards by its locks on another file.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <set>

#include "client/engine.h"

namespace shoal::fuse {

struct FileHandle;

// A database locks bytes of one file, and keeps its log beside that, without locks. A writer that has lost its locks
// must not change or remove the log. So while a process has a byte-range lock on a file:
//
//  - a handle that it opens in the same directory, for reading and writing but not for appending, is a companion, which
//    is lost with the lock (client/session/lock_users.h);
//  - it removes names in that directory only under the lock.
//
// An exclusive lock on a whole file, as on a lock file, guards less, since it often only keeps a second instance of a
// program away. Under either kind, the process replaces a file in that directory, or locks a log there, only while it
// has the lock.
//
// Owner: MountFs; on the mount's loop.
class Companions {
 public:
  struct Locker {
    InodeId directory;  // none: it is not known, and may be any
    uint32_t process = 0;
    bool whole_file = false;
    auto operator<=>(const Locker&) const = default;
  };

  explicit Companions(client::Engine& engine) : engine_(engine) {}

  // The handle's process has got this lock.
  void Locked(FileHandle& handle, const client::LockRange& range);
  void Closed(FileHandle& handle);
  // Makes a new handle a companion if it is one.
  void Opened(FileHandle& handle, uint32_t thread);

  // Whether the thread's process has a byte-range lock in the directory. Errors: kIo if it has lost its locks there,
  // and not closed their handles yet.
  Result<bool> GuardsRemoval(InodeId directory, uint32_t thread) const;
  // The same for both kinds of lock.
  Result<bool> GuardsReplacement(InodeId directory, uint32_t thread) const;
  // Comes after the handle has got this lock of fcntl(2). Errors: as above, if the handle appends.
  Status CheckLogLock(const FileHandle& handle, const client::LockRange& range) const;

 private:
  // `who.whole_file`: locks on a whole file count too.
  Result<bool> HasLock(const Locker& who, InodeId other_than = {}) const;
  bool HasLockers(InodeId directory) const;

  client::Engine& engine_;
  std::map<Locker, std::set<const FileHandle*>> lockers_;
};

}  // namespace shoal::fuse

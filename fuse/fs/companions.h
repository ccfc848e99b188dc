// Companions: finds the files, such as a log, that a database protects with its locks on another file.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <set>

#include "client/engine.h"

namespace shoal::fuse {

struct FileHandle;

// A database locks bytes of one file, and keeps its log in the same directory, without locking the log. If the database
// loses its locks, as when the mount's session expires, it must not change or remove that log. So while a process has a
// byte-range lock on a file, each handle that it opens on another file in that directory with O_RDWR and without
// O_APPEND becomes a "companion", which is unusable once the lock is lost (client/session/lock_users.h). After such a
// loss, the process can't unlink files in that directory either.
//
// An exclusive lock on a whole file creates no companions and guards no removals, since it often only keeps a second
// instance of a program from starting. But after losing either kind of lock, the process can't replace a file in that
// directory, or take an exclusive fcntl(2) lock on a log there.
//
// Owned by MountFs, and used on the mount's event loop.
class Companions {
 public:
  struct Locker {
    InodeId directory;  // the locked file's directory; if unknown, an empty id, which matches every directory
    uint32_t process = 0;
    bool whole_file = false;
    auto operator<=>(const Locker&) const = default;
  };

  explicit Companions(client::Engine& engine) : engine_(engine) {}

  // Records that the process range.pid has acquired the lock `range` through `handle`. Ignores a shared lock on the
  // whole file.
  void Locked(FileHandle& handle, const client::LockRange& range);
  void Closed(FileHandle& handle);
  // Marks the newly opened `handle` as a companion, which becomes unusable if its process loses its byte-range locks.
  // Does so only if the handle is O_RDWR without O_APPEND, and `process` has such a lock on another file
  // in the same directory.
  void Opened(FileHandle& handle, uint32_t process);

  // Returns whether `process` has a byte-range lock on a file in `directory`. Fails with kIo if the
  // process has lost its locks there, and has not closed their handles yet.
  Result<bool> GuardsRemoval(InodeId directory, uint32_t process) const;
  // Returns whether `process` has a byte-range lock or an exclusive whole-file lock on a file in
  // `directory`. Fails with kIo if it has lost those locks, and has not closed their handles yet.
  Result<bool> GuardsReplacement(InodeId directory, uint32_t process) const;
  // Checks an fcntl(2) lock that `handle` has just acquired. Fails with kIo if it is an exclusive lock on a log (an
  // O_APPEND handle), and the process has lost its locks on the other files in that directory.
  Status CheckLogLock(const FileHandle& handle, const client::LockRange& range) const;

 private:
  // Returns whether who.process has a byte-range lock in who.directory, on a file other than `other_than`. If
  // who.whole_file is set, whole-file locks count too. Fails with kIo if the process had such locks and has lost them
  // all.
  Result<bool> HasLock(const Locker& who, InodeId other_than = {}) const;
  bool HasLockers(InodeId directory) const;

  client::Engine& engine_;
  std::map<Locker, std::set<const FileHandle*>> lockers_;
};

}  // namespace shoal::fuse

// MountLocks: locks on files that the mount holds on behalf of all its processes, to keep other mounts out.
#pragma once

#include <cstdint>
#include <functional>

#include "client/engine.h"
#include "common/base/semaphore.h"

namespace shoal::fuse {

// A mount lock is an fcntl(2) lock on a file's last possible byte, under an owner of the mount's own. So it survives a
// hand-over and a restart of the metaserver, and is lost with the session, like any other lock.
//
// The kernel reports a close only after the program's call has returned, so a mount keeps its lock a moment too long.
// Whoever finds the lock taken therefore waits for up to a second.
//
// Owner: DatabaseGuard; used on the mount's event loop. Errors: kWouldBlock, and those of Engine::SetLock.
class MountLocks {
 public:
  enum class Mode : uint8_t { kNone, kShared, kExclusive };
  static constexpr uint64_t kOwner = UINT64_MAX - 1;

  MountLocks(EventLoop& loop, client::Engine& engine) : loop_(loop), engine_(engine), turn_(loop, 1) {}

  Mode Held(InodeId file) const;
  // Raises the lock to at least `mode`. If `user` is given, that handle of the file fails once the lock is lost.
  Task<Status> Raise(client::Cred cred, InodeId file, Mode mode, const client::Handle* user = nullptr);
  // Lowers the lock to what `needed` returns once earlier changes of it have ended. Only logs a failure.
  Task<void> Lower(client::Cred cred, InodeId file, std::function<Mode()> needed);
  // Returns whether another mount keeps this one from getting the lock in `mode`.
  Task<Result<bool>> IsBlocked(client::Cred cred, InodeId file, Mode mode);

 private:
  Task<Status> TryRaise(const client::Cred& cred, InodeId file, Mode mode, const client::Handle* user);

  EventLoop& loop_;
  client::Engine& engine_;
  Semaphore turn_;  // keeps requests for one lock from overtaking each other
};

}  // namespace shoal::fuse

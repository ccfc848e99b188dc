// LockFence: how the engine asks a mount to stop the programs that have lost an exclusive lock.
#pragma once

#include "client/base/attr.h"
#include "common/base/result.h"
#include "common/base/task.h"

namespace shoal::client {

// A lock may guard any file, so a program that has lost an exclusive one must change none. Only a mount knows which
// processes belong to that program (fuse/fs/former_holders.h). Called on the engine's event loop.
class LockFence {
 public:
  // Called on each new connection to the metaserver, after LockUsers has recorded which locks are lost. Until this
  // ends, the client gets no lease and stores no buffered write.
  virtual Task<void> LocksLost() = 0;
  // Returns whether any program may have lost an exclusive lock. If not, Admit need not be called.
  virtual bool IsRaised() = 0;
  // Fails with kIo if the process of `caller` belongs to such a program.
  virtual Task<Status> Admit(const Cred& caller) = 0;

 protected:
  ~LockFence() = default;
};

}  // namespace shoal::client

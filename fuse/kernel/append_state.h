// AppendState: what the mount knows of the write calls on one file, so that it can keep appends whole (Appends).
#pragma once

#include <cstdint>
#include <optional>

#include "fuse/kernel/notifier.h"

namespace shoal::fuse {

// One WRITE request of a program. The kernel may cut a call into several, and doesn't say which is the last.
struct Piece {
  uint64_t handle = 0;  // FileHandle::number
  uint32_t thread = 0;
  uint64_t offset = 0, length = 0;  // as in the request
  bool direct = false;              // it bypasses the page cache
  bool may_be_async = false;        // O_DIRECT: the caller need not wait for it
  bool resent = false;              // an earlier worker process may have written it
  bool appends = false;             // by O_APPEND, until the flags of its system call are known

  uint64_t end() const { return offset + length; }
  // Returns whether this may be the next request of the call that has sent `other`.
  bool Follows(const Piece& other) const {
    return handle == other.handle && thread == other.thread && offset == other.end();
  }
};

// Only data. Owner: KernelFile.
struct AppendState {
  Piece last;
  uint64_t last_end = 0;   // where `last` has ended in the file, once it is written
  bool may_go_on = false;  // `last` may belong to an append that has not ended
  uint64_t bytes = 0;      // the sum of all pieces' lengths
  uint32_t writing = 0;    // number of pieces that the engine has not finished

  // A lease recall is waiting for the end of the append, and admits its pieces until `bytes` reaches this.
  std::optional<uint64_t> held_until;
  // The last recall's wait for the file's lock in the kernel. It outlasts the recall only if that has given up.
  NotificationPtr barrier;

  // Direct appends take turns by these, since the kernel sends all pieces of an asynchronous call at once.
  uint64_t next_ticket = 0, served = 0;

  // While the lease has been held since this time (Engine::LeaseClock), each new call finds at least the file's true
  // size in the kernel.
  std::optional<uint64_t> sized_since;
  uint32_t asked_in_vain = 0;  // pieces since then that needed a look at their system call, and were no appends
  bool hides_calls = false;    // that look has failed for an asynchronous piece
};

}  // namespace shoal::fuse

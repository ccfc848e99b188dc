// LeaseTurns: lets a client finish what it is writing before it answers a recall.
#pragma once

#include <unordered_map>

#include "client/state/core.h"

namespace shoal::client {

// Clients that all write a file constantly would pass its lease on after every single write. And those that wait for a
// file lock would take the lease away between the holder's read and its write. So a recall waits briefly in both cases.
//
// Owned by LeaseKeeper, and used on the engine's event loop. No function fails.
class LeaseTurns {
 public:
  explicit LeaseTurns(Core& core) : core_(core) {}

  // Call when the client has got an exclusive lock on all of a file. Returns true if it wrote the file under its last
  // such lock, and so should fetch the exclusive lease now. Recalls then wait for Unlocked.
  bool Locked(const InodeState& state);
  void Unlocked(InodeId file);
  // Waits until the client's turn is over, for a limited time. `for_reader` says that the recall leaves a shared lease.
  Task<void> Finish(InodeId file, bool for_reader);
  // Call when a recall that took `duration` has ended while a write was waiting. The next recall is then delayed.
  void Interrupted(InodeId file, Duration duration);

 private:
  // The time for which a program holds an exclusive lock on all of a file.
  struct LockedTurn {
    uint64_t epoch = 0;        // InodeState::data_epoch at its start
    bool keeps_lease = false;  // the lease was fetched for it, and it has not ended
    bool wrote = false;        // it has ended, and the file was written during it
  };
  Task<void> FinishLocked(StatePtr state);
  Task<void> FinishWrites(StatePtr state, Duration turn);

  Core& core_;
  std::unordered_map<InodeId, Duration> interrupted_;
  std::unordered_map<InodeId, LockedTurn> locked_;  // each file's current turn, or its last one if that wrote
};

}  // namespace shoal::client

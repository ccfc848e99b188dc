#include "client/session/lock_users.h"

#include <utility>

namespace shoal::client {

std::unexpected<Error> LockLost() {
  return Fail(ErrorCode::kIo,
              "a lock on the file was lost, and others may have changed it: close it and open it again");
}

uint64_t LockUsers::AddHandle() {
  handles_.try_emplace(++last_handle_);
  return last_handle_;
}

void LockUsers::RemoveHandle(uint64_t handle) {
  const auto gone = handles_.extract(handle);
  if (gone && gone.mapped().lost) --lost_handles_;
}

void LockUsers::UsedBy(uint64_t handle, uint32_t process) { handles_.at(handle).process = process; }

void LockUsers::Locked(uint64_t handle, uint64_t owner, bool flock) { locks_.emplace(flock, owner, handle); }

void LockUsers::Unlocked(uint64_t owner, bool flock) {
  locks_.erase(locks_.lower_bound({flock, owner, 0}), locks_.upper_bound({flock, owner, UINT64_MAX}));
}

void LockUsers::Lose(uint64_t owner, bool flock, uint32_t process) {
  has_lost_ = true;
  if (!flock && process != 0) lost_processes_[process] = last_handle_;
  const auto end = locks_.upper_bound({flock, owner, UINT64_MAX});
  for (auto it = locks_.lower_bound({flock, owner, 0}); it != end; ++it) {
    const auto user = handles_.find(std::get<2>(*it));
    if (user != handles_.end() && !std::exchange(user->second.lost, true)) ++lost_handles_;
  }
  Unlocked(owner, flock);
}

Status LockUsers::CheckLost(uint64_t handle) const {
  const User& user = handles_.at(handle);
  const auto process = lost_processes_.find(user.process);
  if (user.lost || (process != lost_processes_.end() && handle <= process->second)) return LockLost();
  return {};
}

}  // namespace shoal::client

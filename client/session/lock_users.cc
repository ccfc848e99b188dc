#include "client/session/lock_users.h"

#include <algorithm>
#include <ranges>
#include <utility>

namespace shoal::client {

std::unexpected<Error> LockLost() {
  return Fail(ErrorCode::kIo,
              "a lock on the file was lost, and others may have changed it: close it and open it again");
}

uint64_t LockUsers::AddHandle(JournalEntry record) {
  handles_[++last_handle_].record = std::move(record);
  return last_handle_;
}

void LockUsers::RemoveHandle(uint64_t handle) {
  const auto gone = handles_.extract(handle);
  if (gone && gone.mapped().lost) --lost_handles_;
  if (lost_handles_ == 0) lost_writers_.clear();
  companions_.erase(handle);
}

void LockUsers::MakeCompanion(uint64_t handle, uint32_t process) {
  companions_[handle] = process;
  const JournalEntry& entry = handles_.at(handle).record;
  if (!entry) return;
  HandleRecord& record = entry.As<HandleRecord>();
  StoreWord(record.flags, record.flags | (uint64_t{process} + 1) << HandleRecord::kCompanionShift);
}

bool LockUsers::SharesProcessWith(const LockUsers& other) const {
  const auto theirs = std::views::values(other.companions_);
  return std::ranges::find_first_of(theirs, std::views::values(companions_)) != theirs.end();
}

bool LockUsers::LoseCompanionsOf(const std::set<uint32_t>& processes) {
  bool any = false;
  for (const auto& [handle, process] : companions_) {
    if (!processes.contains(process)) continue;
    MarkLost(handle);
    any = true;
  }
  return any;
}

void LockUsers::UsedBy(uint64_t handle, uint32_t process) {
  handles_.at(handle).process = process;
  if (has_lost_) RecordLoss(handle);
}

void LockUsers::Locked(uint64_t handle, uint64_t owner, bool flock) { locks_.emplace(flock, owner, handle); }

void LockUsers::Unlocked(uint64_t owner, bool flock) {
  locks_.erase(locks_.lower_bound({flock, owner, 0}), locks_.upper_bound({flock, owner, UINT64_MAX}));
}

void LockUsers::Lose(uint64_t owner, bool flock, uint32_t process) {
  has_lost_ = true;
  if (!flock && process != 0) lost_processes_[process] = last_handle_;
  const auto end = locks_.upper_bound({flock, owner, UINT64_MAX});
  for (auto it = locks_.lower_bound({flock, owner, 0}); it != end; ++it) {
    if (std::get<2>(*it) == kInherited) LoseInherited();
    else MarkLost(std::get<2>(*it));
  }
  for (const auto& [handle, user] : handles_) RecordLoss(handle);
  Unlocked(owner, flock);
}

Status LockUsers::CheckLost(uint64_t handle) const {
  const User& user = handles_.at(handle);
  const auto process = lost_processes_.find(user.process);
  if (user.lost || (process != lost_processes_.end() && handle <= process->second)) return LockLost();
  return {};
}

uint64_t LockUsers::InheritHandle(JournalEntry record) {
  const bool lost = record.As<HandleRecord>().lost != 0;
  const uint64_t companion = record.As<HandleRecord>().flags >> HandleRecord::kCompanionShift;
  last_inherited_ = AddHandle(std::move(record));
  if (companion != 0) companions_[last_inherited_] = static_cast<uint32_t>(companion - 1);
  if (lost) MarkLost(last_inherited_);
  return last_inherited_;
}

void LockUsers::LoseInherited() {
  for (uint64_t handle = 1; handle <= last_inherited_; ++handle) MarkLost(handle);
}

void LockUsers::MarkLost(uint64_t handle) {
  const auto user = handles_.find(handle);
  if (user == handles_.end() || std::exchange(user->second.lost, true)) return;
  has_lost_ = true;
  ++lost_handles_;
  RecordLoss(handle);
}

void LockUsers::RecordLoss(uint64_t handle) {
  const JournalEntry& record = handles_.at(handle).record;
  if (record && !CheckLost(handle)) StoreWord(record.As<HandleRecord>().lost, 1);
}

}  // namespace shoal::client

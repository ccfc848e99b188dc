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
  if (lost_handles_ == 0) {
    lost_writers_.clear();
    distrusts_pages_ = false;
  }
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

void LockUsers::Lose(uint64_t owner, bool flock, std::span<const LockRange> ranges) {
  has_lost_ = true;
  const uint32_t process = ranges.front().pid;
  std::optional<LockRange> exclusive;
  for (const LockRange& range : ranges) {
    if (range.exclusive) exclusive = LockRange{exclusive.value_or(range).start, range.end, true, process};
  }
  if (!flock && process != 0) lost_processes_[process] = last_handle_;
  const auto end = locks_.upper_bound({flock, owner, UINT64_MAX});
  for (auto it = locks_.lower_bound({flock, owner, 0}); it != end; ++it) {
    const uint64_t handle = std::get<2>(*it);
    const uint64_t last = handle == kInherited ? last_inherited_ : handle;
    for (uint64_t one = handle; one <= last; ++one) MarkLost(one, exclusive);
  }
  if (exclusive && HasLostHandles()) AddLostWriter(process);
  else RecordLosses();
  Unlocked(owner, flock);
}

void LockUsers::ForgetExclusive(uint64_t handle) {
  handles_.at(handle).exclusive.reset();
  RecordLoss(handle);
}

void LockUsers::AddLostWriter(uint32_t process) {
  lost_writers_.insert(process);
  distrusts_pages_ = true;
  RecordLosses();
}

void LockUsers::TrustPages() {
  if (std::exchange(distrusts_pages_, false)) RecordLosses();
}

Status LockUsers::CheckLost(uint64_t handle) const {
  const User& user = handles_.at(handle);
  const auto process = lost_processes_.find(user.process);
  if (user.lost || (process != lost_processes_.end() && handle <= process->second)) return LockLost();
  return {};
}

uint64_t LockUsers::InheritHandle(JournalEntry record) {
  const uint64_t lost = record.As<HandleRecord>().lost;
  const uint64_t companion = record.As<HandleRecord>().flags >> HandleRecord::kCompanionShift;
  last_inherited_ = AddHandle(std::move(record));
  if (companion != 0) companions_[last_inherited_] = static_cast<uint32_t>(companion - 1);
  std::optional<LockRange> exclusive;
  if (lost & HandleRecord::kExclusive) {
    exclusive = LockRange{.exclusive = true, .pid = static_cast<uint32_t>(lost >> HandleRecord::kTakerShift)};
    lost_writers_.insert(exclusive->pid);
  }
  distrusts_pages_ |= (lost & HandleRecord::kDistrustsPages) != 0;
  if (lost) MarkLost(last_inherited_, exclusive);
  return last_inherited_;
}

void LockUsers::LoseInherited() {
  for (uint64_t handle = 1; handle <= last_inherited_; ++handle) MarkLost(handle);
}

void LockUsers::MarkLost(uint64_t handle) { MarkLost(handle, std::nullopt); }

void LockUsers::MarkLost(uint64_t handle, const std::optional<LockRange>& exclusive) {
  const auto found = handles_.find(handle);
  if (found == handles_.end()) return;
  User& user = found->second;
  has_lost_ = true;
  if (!std::exchange(user.lost, true)) ++lost_handles_;
  if (exclusive) {
    const LockRange before = user.exclusive.value_or(*exclusive);
    user.exclusive = {std::min(before.start, exclusive->start), std::max(before.end, exclusive->end), true, before.pid};
  }
  RecordLoss(handle);
}

void LockUsers::RecordLoss(uint64_t handle) {
  const User& user = handles_.at(handle);
  if (!user.record || CheckLost(handle)) return;
  uint64_t lost = HandleRecord::kLost | (distrusts_pages_ ? HandleRecord::kDistrustsPages : 0);
  if (user.exclusive) lost |= HandleRecord::kExclusive | uint64_t{user.exclusive->pid} << HandleRecord::kTakerShift;
  StoreWord(user.record.As<HandleRecord>().lost, lost);
}

void LockUsers::RecordLosses() {
  for (const auto& [handle, user] : handles_) RecordLoss(handle);
}

}  // namespace shoal::client

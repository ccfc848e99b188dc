#include "fuse/fs/mount_locks.h"

#include <algorithm>

#include "common/base/log.h"

namespace shoal::fuse {
namespace {

constexpr Duration kCloseComes = 1s, kLockPoll = 20ms;

LockRange LastByte(MountLocks::Mode mode) {
  return {.start = LockRange::kEnd, .exclusive = mode == MountLocks::Mode::kExclusive};
}

// Held by the one mount that waits to make its shared lock exclusive.
constexpr LockRange kUpgrading{.start = LockRange::kEnd - 1, .end = LockRange::kEnd - 1, .exclusive = true};

}  // namespace

MountLocks::Mode MountLocks::Held(InodeId file) const {
  for (const Mode mode : {Mode::kExclusive, Mode::kShared}) {
    if (engine_.HoldsPartOf(file, kOwner, false, LastByte(mode))) return mode;
  }
  return Mode::kNone;
}

Task<Status> MountLocks::Raise(client::Cred cred, InodeId file, Mode mode, const client::Handle* user) {
  Status raised = co_await TryRaise(cred, file, mode, user);
  if (raised || raised.error().code != ErrorCode::kWouldBlock) co_return raised;
  // Two mounts that waited for each other's shared lock would both fail. So the second fails at once, and the first
  // succeeds if the refused program then closes the file.
  const bool upgrades = Held(file) == Mode::kShared;
  if (upgrades) {
    CO_TRY(co_await engine_.SetLock(cred, file, kOwner, false, kUpgrading, 0));
  }
  const Result<bool> blocked = co_await IsBlocked(cred, file, mode);
  if (!blocked) raised = Fail(blocked.error());
  else if (!*blocked) raised = co_await TryRaise(cred, file, mode, user);
  if (upgrades) (void)co_await engine_.Unlock(cred, file, kOwner, false, kUpgrading);  // or else Lower releases it
  co_return raised;
}

Task<Status> MountLocks::TryRaise(const client::Cred& cred, InodeId file, Mode mode, const client::Handle* user) {
  co_await turn_.Acquire();
  const LockRange range = LastByte(std::max(mode, Held(file)));
  Status raised;
  if (user) raised = co_await engine_.SetLock(cred, *user, kOwner, false, range, 0);
  else if (Held(file) < mode) raised = co_await engine_.SetLock(cred, file, kOwner, false, range, 0);
  turn_.Release();
  co_return raised;
}

Task<void> MountLocks::Lower(client::Cred cred, InodeId file, std::function<Mode()> needed) {
  co_await turn_.Acquire();
  Status lowered;
  if (const Mode mode = needed(); mode < Held(file)) {
    const LockRange range = LastByte(mode), all;
    if (mode == Mode::kNone) lowered = co_await engine_.Unlock(cred, file, kOwner, false, all);
    else lowered = co_await engine_.SetLock(cred, file, kOwner, false, range, 0);
  }
  turn_.Release();
  if (!lowered) LogWarning("inode {}: releasing the mount's lock failed: {}", file.value, ToString(lowered.error()));
}

Task<Result<bool>> MountLocks::IsBlocked(client::Cred cred, InodeId file, Mode mode) {
  const SteadyTime end = std::chrono::steady_clock::now() + kCloseComes;
  const LockRange range = LastByte(mode);
  for (;;) {
    CO_TRY_ASSIGN(const std::optional<LockRange> other, co_await engine_.GetLock(cred, file, kOwner, range));
    if (!other || std::chrono::steady_clock::now() >= end) co_return other.has_value();
    co_await loop_.Sleep(kLockPoll);
  }
}

}  // namespace shoal::fuse

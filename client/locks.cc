#include "client/locks.h"

#include <sys/stat.h>

#include "common/log.h"

namespace shoal::client {
namespace {

constexpr Duration kWaitTry = 1800s;  // one wait for a lock; then it is asked for again
constexpr Duration kPlainTry = 20s;
constexpr Duration kKeptFor = 1s;  // from the request; a session may end without its client hearing of it
constexpr Duration kReturnAgain = 100ms;
constexpr int kOften = 2;         // requests: a program that takes one lock and holds it would gain nothing
constexpr size_t kMaxKept = 256;  // ranges of one file: they are searched one by one, and returned in one message

void SetRange(pb::LockRange* to, const LockRange& range) {
  to->set_start(range.start);
  to->set_end(range.end);
  to->set_exclusive(range.exclusive);
  to->set_pid(range.pid);
}

// SET_LOCK, or an entry in a list of locks.
template <typename Message>
Message Describe(const LockTable::Key& key, const LockRange& range) {
  Message message;
  message.set_inode(key.inode.value);
  message.set_owner(key.owner);
  message.set_flock(key.flock);
  SetRange(message.mutable_range(), range);
  return message;
}

// `held`: the table's entries, or a part of them.
template <typename Held, typename Request>
void AddLocks(const Held& held, Request& request) {
  for (const auto& [key, ranges] : held) {
    for (const LockRange& range : ranges) *request.add_locks() = Describe<pb::LockOwnerState>(key, range);
  }
}

// Invalid ranges go to the metaserver, which reports the error.
bool IsValid(const LockRange& range) { return range.start <= range.end && range.end <= LockRange::kEnd; }

Task<void> SendCancel(Session& session, uint64_t wait_id) {
  Cred cred;
  pb::SetLockRequest request;
  request.set_cancel(wait_id);
  Result<pb::SetLockResponse> ignored =
      co_await session.Call<pb::SetLockResponse>(pb::SET_LOCK, request, cred, CallKind::kRead);
}

}  // namespace

// ---- what programs ask for ----

Task<Status> Locks::Lock(const Cred& cred, Key key, LockRange range, uint64_t wait_id) {
  // flock(2) gives the lock of the other kind up first, whether or not it gets this one.
  auto convert = [&] {
    if (key.flock && !table_.Holds(key, range.exclusive)) table_.Unlock(key, range);
  };
  if (File* file = IsValid(range) ? Kept(key.inode) : nullptr) {
    file->changed = true;
    convert();
    if (!table_.Blocks(key, range)) {
      table_.Lock(key, range);
      co_return Status{};
    }
    if (wait_id == 0) co_return Fail(ErrorCode::kWouldBlock, "the range is locked by another owner");
  }
  CO_TRY(co_await AwaitReturn(key.inode, wait_id));
  convert();
  auto request = Describe<pb::SetLockRequest>(key, range);
  request.set_wait(wait_id != 0);
  request.set_wait_id(wait_id);
  CO_TRY(co_await Ask(cred, std::move(request)));
  table_.Lock(key, range);
  co_return Status{};
}

Task<Status> Locks::Unlock(const Cred& cred, Key key, LockRange range) {
  if (File* file = IsValid(range) ? Kept(key.inode) : nullptr) {
    file->changed = true;
    table_.Unlock(key, range);
    co_return Status{};
  }
  const Status returned = co_await AwaitReturn(key.inode);
  table_.Unlock(key, range);
  CO_TRY(returned);
  auto request = Describe<pb::SetLockRequest>(key, range);
  request.set_unlock(true);
  co_return co_await Ask(cred, std::move(request));
}

void Locks::Cancel(uint64_t wait_id) {
  if (const auto unsent = unsent_waits_.find(wait_id); unsent != unsent_waits_.end()) {
    unsent->second = true;
    returned_.WakeAll();
  } else if (!core_.stopping) {
    core_.tasks.Spawn(SendCancel(core_.session, wait_id));
  }
}

Task<Result<std::optional<LockRange>>> Locks::Test(const Cred& cred, Key key, LockRange range) {
  std::optional<LockRange> found;
  if (IsValid(range) && Kept(key.inode) && !table_.Blocks(key, range)) co_return found;
  CO_TRY(co_await AwaitReturn(key.inode));  // only the metaserver joins neighbouring ranges, as the answer must
  pb::GetLockRequest request;
  request.set_inode(key.inode.value);
  request.set_owner(key.owner);
  SetRange(request.mutable_range(), range);
  Result<pb::GetLockResponse> response =
      co_await core_.session.Call<pb::GetLockResponse>(pb::GET_LOCK, request, cred, CallKind::kRead);
  if (!response) co_return Fail(std::move(response).error());
  if (response->locked()) {
    const pb::LockRange& other = response->range();
    found = LockRange{other.start(), other.end(), other.exclusive(), other.pid()};
  }
  co_return found;
}

// Setting the same lock twice is setting it once: no slot, which a wait would keep for long.
Task<Status> Locks::Ask(const Cred& cred, pb::SetLockRequest request) {
  const InodeId inode(request.inode());
  File& file = files_[inode];  // it stays while something is under way
  const StatePtr state = core_.Find(inode);
  // The lease of a directory can end without this client's answer.
  request.set_keep(file.asked >= kOften && file.under_way == 0 && state && S_ISREG(state->attr.mode) &&
                   table_.Count(inode) < kMaxKept / 2);
  const int number = ++file.asked;
  const uint64_t since = core_.leases.Now();
  ++file.under_way;
  file.used = Core::Now();
  Result<pb::SetLockResponse> response = Fail(ErrorCode::kTimeout);
  do {
    response = co_await core_.session.Call<pb::SetLockResponse>(pb::SET_LOCK, request, cred, CallKind::kRead,
                                                                request.wait() ? kWaitTry : kPlainTry);
  } while (!response && request.wait() && response.error().code == ErrorCode::kTimeout && !core_.stopping);
  --file.under_way;
  CheckSession();
  if (!response) co_return Fail(std::move(response).error());
  if (response->keep()) {
    file.granted = true;
    file.since = file.asked == number ? since : 0;  // else the table here may lack what another request brings
  }
  co_return Status{};
}

// ---- keeping ----

Locks::File* Locks::Kept(InodeId inode) {
  const auto found = files_.find(inode);
  if (found == files_.end()) return nullptr;
  File& file = found->second;
  const bool kept = file.since != 0 && Core::Now() - file.used < kKeptFor &&
                    core_.leases.OwnedSince(inode, file.since) && core_.session.connected() &&
                    !core_.session.Silent() && table_.Count(inode) < kMaxKept;
  return kept ? &file : nullptr;
}

bool Locks::BeginReturn(InodeId inode) {
  const auto found = files_.find(inode);
  if (found == files_.end()) return false;
  File& file = found->second;
  if (!file.returning && std::exchange(file.granted, false)) {
    file.since = 0;
    file.returning = true;
    core_.tasks.Spawn(TellAll(inode, std::exchange(file.changed, false)));
  }
  return file.returning;
}

Task<void> Locks::Return(InodeId inode) {
  while (BeginReturn(inode)) co_await returned_.Wait();
}

Task<Status> Locks::AwaitReturn(InodeId inode, uint64_t wait_id) {
  if (!BeginReturn(inode)) co_return Status{};
  Status status;
  if (wait_id != 0) unsent_waits_[wait_id] = false;
  const SteadyTime deadline = Core::Now() + core_.options.timeout;
  const auto alarm = core_.loop.RunAfter(core_.options.timeout, [this] { returned_.WakeAll(); });
  do {
    co_await returned_.Wait();
    if (wait_id != 0 && unsent_waits_[wait_id])
      status = Fail(ErrorCode::kInterrupted, "the wait for the lock was cancelled");
    if (wait_id == 0 && Core::Now() >= deadline) status = Fail(ErrorCode::kTimeout, "the metaserver does not answer");
  } while (status && BeginReturn(inode));
  unsent_waits_.erase(wait_id);
  co_return status;
}

// Until it succeeds, others could get a lock that a program holds here: so it does not give up with the timeout.
Task<void> Locks::TellAll(InodeId inode, bool changed) {
  const Cred cred;
  pb::ReturnLocksRequest request;
  request.set_file(inode.value);
  request.set_changed(changed);
  AddLocks(table_.Of(inode), request);
  while (!core_.stopping) {
    Result<pb::ReturnLocksResponse> told =
        co_await core_.session.Call<pb::ReturnLocksResponse>(pb::RETURN_LOCKS, request, cred, CallKind::kRead);
    if (told || core_.stopping) break;
    if (!IsRetryable(told.error().code)) {
      LogWarning("{}: its locks could not be returned: {}", core_.leases.NameOf(inode), ToString(told.error()));
      break;
    }
    co_await core_.loop.Sleep(kReturnAgain);
  }
  files_.at(inode).returning = false;
  returned_.WakeAll();
}

void Locks::Tick() {
  const SteadyTime now = Core::Now();
  for (auto it = files_.begin(); it != files_.end();) {
    const bool over = it->second.under_way == 0 && now - it->second.used >= kKeptFor && !BeginReturn(it->first);
    it = over ? files_.erase(it) : std::next(it);
  }
}

// ---- the session ----

void Locks::CheckSession() {
  if (std::exchange(session_, core_.session.id()) != core_.session.id()) table_ = {};
}

void Locks::FillOpen(pb::OpenSessionRequest& request) {
  CheckSession();
  AddLocks(table_.held(), request);
}

}  // namespace shoal::client

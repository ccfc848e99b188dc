#include "client/cache/locks.h"

#include <sys/stat.h>

#include <utility>

#include "common/base/log.h"

namespace shoal::client {
namespace {

constexpr Duration kWaitTry = 1800s;  // timeout of one blocking lock request, which is then sent again
constexpr Duration kPlainTry = 20s;
constexpr Duration kPoll = 1s;  // how often to retry a lock if the metaserver can't queue more waiters
constexpr Duration kReturnAgain = 100ms;
// The client asks the metaserver to let it grant a file's locks locally only after this many lock requests. A program
// that takes one lock and holds it would gain nothing.
constexpr int kOften = 2;
// The client grants a file's locks locally only while the file has fewer locked ranges than this. The ranges are
// searched linearly, and are handed back to the metaserver in one message.
constexpr size_t kMaxKept = 256;
// A client with more locked ranges than this retakes none in a new session. One answer must list all that are lost.
constexpr size_t kMaxRetaken = 10'000;

void SetRange(pb::LockRange* to, const LockRange& range) {
  to->set_start(range.start);
  to->set_end(range.end);
  to->set_exclusive(range.exclusive);
  to->set_pid(range.pid);
}

// Builds a SetLockRequest, or an entry for a message's list of locks, from `key` and `range`.
template <typename Message>
Message Describe(const LockTable::Key& key, const LockRange& range) {
  Message message;
  message.set_inode(key.inode.value);
  message.set_owner(key.owner);
  message.set_flock(key.flock);
  SetRange(message.mutable_range(), range);
  return message;
}

// Appends the locks in `held`, which is all or some of a LockTable's entries, to `request`.
template <typename Held, typename Request>
void AddLocks(const Held& held, Request& request) {
  for (const auto& [key, ranges] : held) {
    for (const LockRange& range : ranges) *request.add_locks() = Describe<pb::LockOwnerState>(key, range);
  }
}

Task<void> SendCancel(Session& session, uint64_t wait_id) {
  Cred cred;
  pb::SetLockRequest request;
  request.set_cancel(wait_id);
  Result<pb::SetLockResponse> ignored =
      co_await session.Call<pb::SetLockResponse>(pb::SET_LOCK, request, cred, CallKind::kUnqueued);
}

std::unexpected<Error> WaitCancelled() { return Fail(ErrorCode::kInterrupted, "the wait for the lock was cancelled"); }

Status CheckLockRange(const LockRange& range) {
  if (!range.IsValid()) return Fail(ErrorCode::kInvalidArgument, "the lock's range is invalid");
  return {};
}

}  // namespace

// ---- calls made for programs ----

Task<Status> Locks::Lock(const Cred& cred, Key key, LockRange range, uint64_t wait_id) {
  if (wait_id == 0) co_return co_await Take(cred, key, range, nullptr);
  Wait wait{.id = wait_id};
  const auto entry = waits_.emplace(wait_id, &wait);
  const Status taken = co_await Take(cred, key, range, &wait);
  waits_.erase(entry);
  co_return taken;
}

Task<Status> Locks::Take(const Cred& cred, Key key, LockRange range, Wait* wait) {
  if (core_.IsVirtual(key.inode)) co_return co_await TakeLocal(key, range, wait);
  // When flock(2) converts between shared and exclusive, it releases the old lock first, even if it can't get the new
  // one.
  auto convert = [&] {
    if (key.flock && !table_.Holds(key, range.exclusive)) Forget(key, range);
  };
  // Invalid ranges go to the metaserver, which reports the error.
  if (File* file = range.IsValid() ? Kept(key.inode) : nullptr) {
    file->changed = true;
    convert();
    if (!table_.Blocks(key, range)) {
      table_.Lock(key, range);
      co_return Status{};
    }
    if (!wait) co_return Fail(ErrorCode::kWouldBlock, "the range is locked by another owner");
  }
  CO_TRY(co_await AwaitReturn(key.inode, wait));
  convert();
  // Record a downgrade to a shared lock before sending it. Other clients may get shared locks before the answer
  // arrives, so this client must not claim the exclusive lock if the metaserver restarts.
  if (!range.exclusive && range.IsValid() && table_.Covers(key, range)) table_.Lock(key, range);
  auto request = Describe<pb::SetLockRequest>(key, range);
  CO_TRY(co_await Ask(cred, std::move(request), wait));
  table_.Lock(key, range);
  co_return Status{};
}

Task<Status> Locks::TakeLocal(Key key, LockRange range, const Wait* wait) {
  CO_TRY(CheckLockRange(range));
  if (key.flock && local_.Holds(key, !range.exclusive)) {
    local_.Unlock(key, range);
    local_changed_.WakeAll();
  }
  while (local_.Blocks(key, range)) {
    if (!wait) co_return Fail(ErrorCode::kWouldBlock, "the range is locked by another owner");
    if (wait->cancelled) co_return WaitCancelled();
    if (core_.stopping) co_return Fail(ErrorCode::kCancelled, "the client is stopping");
    co_await local_changed_.Wait();
  }
  local_.Lock(key, range);
  local_changed_.WakeAll();  // this may have downgraded an exclusive lock
  co_return Status{};
}

Task<Status> Locks::Unlock(const Cred& cred, Key key, LockRange range) {
  if (core_.IsVirtual(key.inode)) {
    CO_TRY(CheckLockRange(range));
    local_.Unlock(key, range);
    local_changed_.WakeAll();
    co_return Status{};
  }
  if (File* file = range.IsValid() ? Kept(key.inode) : nullptr) {
    file->changed = true;
    Forget(key, range);
    co_return Status{};
  }
  const Status returned = co_await AwaitReturn(key.inode);
  if (range.IsValid()) Forget(key, range);
  CO_TRY(returned);
  auto request = Describe<pb::SetLockRequest>(key, range);
  request.set_unlock(true);
  co_return co_await Ask(cred, std::move(request));
}

void Locks::Forget(const Key& key, const LockRange& range) {
  if (!table_.Holds(key)) return;
  table_.Unlock(key, range);
  const StatePtr state = core_.Find(key.inode);
  if (state && !table_.Holds(key)) state->lock_users.Unlocked(key.owner, key.flock);
  if (!state || !state->HasUnstored()) return;
  unlocked_early_.insert(key.inode);
  state->unlocked_early = true;
}

void Locks::Cancel(uint64_t wait_id) {
  bool sent = false;
  for (auto [it, end] = waits_.equal_range(wait_id); it != end; ++it) {
    it->second->cancelled = true;
    sent |= it->second->sent;
  }
  returned_.WakeAll();
  local_changed_.WakeAll();
  if (sent && !core_.stopping) core_.tasks.Spawn(SendCancel(core_.session, wait_id));
}

Task<Result<std::optional<LockRange>>> Locks::Test(const Cred& cred, Key key, LockRange range) {
  if (core_.IsVirtual(key.inode)) {
    CO_TRY(CheckLockRange(range));
    co_return local_.FindBlocker(key, range);
  }
  std::optional<LockRange> found;
  if (range.IsValid() && Kept(key.inode) && !table_.Blocks(key, range)) co_return found;
  // Ask the metaserver, because the answer must show adjacent ranges merged, and only the metaserver merges them. First
  // hand back any locks that this client has granted locally.
  CO_TRY(co_await AwaitReturn(key.inode));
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

// Sends a lock or unlock request to the metaserver. Repeating it is harmless, so it bypasses the session's detection of
// retries. That has a limited number of slots, and a blocked request would occupy one for long.
Task<Status> Locks::Ask(const Cred& cred, pb::SetLockRequest request, Wait* wait) {
  const InodeId inode(request.inode());
  File& file = files_[inode];  // stays valid across co_await: Tick keeps entries with requests in flight
  const StatePtr state = core_.Find(inode);
  // `keep` asks for the right to grant the file's further locks locally. Ask only for regular files: the right depends
  // on the lease, and a directory's lease can end before this client has answered the recall.
  request.set_keep(file.asked >= kOften && file.under_way == 0 && state && S_ISREG(state->attr.mode) &&
                   table_.HasFewer(inode, kMaxKept / 2));
  const int number = ++file.asked;
  const uint64_t since = core_.leases.Now();
  const bool owned = core_.leases.ModeOf(inode) == LeaseMode::kExclusive;
  ++file.under_way;
  file.used = BootNow();
  Result<pb::SetLockResponse> response = co_await Send(cred, &request, wait);
  --file.under_way;
  if (!response) co_return Fail(std::move(response).error());
  // `alone` says that no other client has the file open.
  HearUsers(inode, response->alone(), owned ? since : 0);
  if (response->keep()) {
    file.granted = true;
    file.renewable = true;
    // If another lock request was sent meanwhile, the local table may lack its lock, so don't grant locks locally.
    file.since = file.asked == number ? since : 0;
  }
  co_return Status{};
}

// Records whether the metaserver says that no other client has the file open (`alone`). That is certain only if this
// client had the exclusive lease (`owned_since` is not 0). Under a shared lease, other clients may have opens that they
// have not reported yet.
void Locks::HearUsers(InodeId inode, bool alone, uint64_t owned_since) {
  const StatePtr state = core_.Find(inode);
  if (!state) return;
  state->only_user = alone;
  state->sole_since = alone ? owned_since : 0;
}

Task<Result<pb::SetLockResponse>> Locks::Send(const Cred& cred, pb::SetLockRequest* request, Wait* wait) {
  Session& session = core_.session;
  if (request->unlock())
    co_return co_await session.Call<pb::SetLockResponse>(pb::SET_LOCK, *request, cred, CallKind::kUnqueued, kPlainTry);
  while (!wait || !wait->cancelled) {
    // If this client already has the maximum number of requests blocked at the metaserver, poll for the lock instead.
    // Waiting for one of those requests to end could take for ever, since they may wait for other locks.
    const bool parks = parked_ < session.max_waits();
    request->set_wait(wait && parks);
    if (wait) request->set_wait_id(wait->id);
    if (wait) wait->sent = true;
    if (parks) ++parked_;
    Result<pb::SetLockResponse> response = co_await session.Call<pb::SetLockResponse>(
        pb::SET_LOCK, *request, cred, parks ? CallKind::kUnqueued : CallKind::kRead,
        request->wait() ? kWaitTry : kPlainTry);
    if (parks) --parked_;
    if (wait) wait->sent = false;
    // kCancelled means that the session or its connection has ended, or that the metaserver is stopping. The program
    // still wants the lock, so a blocking request is retried then too.
    const ErrorCode code = response ? ErrorCode::kOk : response.error().code;
    const bool again = code == ErrorCode::kTimeout || code == ErrorCode::kCancelled || code == ErrorCode::kWouldBlock;
    if (!wait || !again || core_.stopping || session.closed()) co_return response;
    if (!wait->cancelled) co_await core_.loop.Sleep(parks ? kReturnAgain : kPoll);
  }
  co_return WaitCancelled();
}

// ---- locks that the metaserver has delegated to this client ----

Locks::File* Locks::Kept(InodeId inode) {
  const auto found = files_.find(inode);
  if (found == files_.end()) return nullptr;
  File& file = found->second;
  const bool kept = file.since != 0 && BootNow() - file.used < kLockDelegationTerm &&
                    core_.leases.OwnedSince(inode, file.since) && core_.session.connected() &&
                    !core_.session.Silent() && table_.HasFewer(inode, kMaxKept);
  if (kept && BootNow() - file.used > kLockDelegationTerm / 2 && std::exchange(file.renewable, false) &&
      !core_.stopping)
    core_.tasks.Spawn(Renew(inode, &file));
  return kept ? &file : nullptr;
}

Task<void> Locks::Renew(InodeId inode, File* file) {
  const Cred cred;
  pb::ReturnLocksRequest request;
  request.set_file(inode.value);
  request.set_renew(true);
  const BootTime asked = BootNow();
  const uint64_t since = core_.leases.Now();
  ++file->under_way;  // keeps Ask from requesting a new delegation of the locks during this renewal
  const Result<pb::ReturnLocksResponse> answer =
      co_await core_.session.Call<pb::ReturnLocksResponse>(pb::RETURN_LOCKS, request, cred, CallKind::kUnqueued);
  --file->under_way;
  if (answer && answer->has_alone()) HearUsers(inode, answer->alone(), since);
  file->renewable = answer && answer->renewed() && file->granted;
  if (file->renewable) file->used = asked;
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

Task<void> Locks::ReturnAll() {
  while (std::ranges::count_if(files_, [this](const auto& entry) { return BeginReturn(entry.first); }) > 0)
    co_await returned_.Wait();
}

Task<Status> Locks::AwaitReturn(InodeId inode, const Wait* wait) {
  if (!BeginReturn(inode)) co_return Status{};
  Status status;
  const SteadyTime deadline = core_.Deadline();
  const auto alarm = core_.loop.RunAfter(core_.options.timeout, [this] { returned_.WakeAll(); });
  do {
    co_await returned_.Wait();
    if (wait && wait->cancelled) status = WaitCancelled();
    if (!wait && Core::Now() >= deadline) status = Fail(ErrorCode::kTimeout, "the metaserver does not answer");
  } while (status && BeginReturn(inode));
  co_return status;
}

// Hands the file's delegated locks back to the metaserver. Retries beyond the client's timeout, because until this
// succeeds, another client could get a lock that a program here holds.
Task<void> Locks::TellAll(InodeId inode, bool changed) {
  const Cred cred;
  pb::ReturnLocksRequest request;
  request.set_file(inode.value);
  request.set_changed(changed);
  AddLocks(table_.Of(inode), request);
  while (!core_.stopping) {
    Result<pb::ReturnLocksResponse> told =
        co_await core_.session.Call<pb::ReturnLocksResponse>(pb::RETURN_LOCKS, request, cred, CallKind::kUnqueued);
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
  std::erase_if(unlocked_early_, [this](InodeId inode) {
    const StatePtr state = core_.Find(inode);
    if (state) state->unlocked_early = state->HasUnstored();
    return !state || !state->unlocked_early;
  });
  const BootTime now = BootNow();
  for (auto it = files_.begin(); it != files_.end();) {
    const bool over =
        it->second.under_way == 0 && now - it->second.used >= kLockDelegationTerm && !BeginReturn(it->first);
    it = over ? files_.erase(it) : std::next(it);
  }
}

// ---- the session ----

void Locks::Lose(const pb::OpenSessionResponse& response) {
  LockTable lost;
  for (const pb::LockOwnerState& lock : response.lost_locks()) {
    const Key key{InodeId(lock.inode()), lock.owner(), lock.flock()};
    const LockRange range{lock.range().start(), lock.range().end(), lock.range().exclusive(), lock.range().pid()};
    if (!range.IsValid()) continue;
    lost.Lock(key, range);
  }
  std::unordered_set<InodeId> unlocked;
  if (!response.resumed()) unlocked = std::exchange(unlocked_early_, {});
  for (const auto& [key, ranges] : table_.held()) {
    if (response.resumed() || lost.Holds(key)) continue;
    if (unlocked.erase(key.inode)) unlocked_early_.insert(key.inode);
    if (const StatePtr state = core_.Find(key.inode)) state->lock_users.Retaken();
  }
  // Record the loss before removing the locks. Otherwise, after a crash in between, the mount's next worker process
  // would find neither the locks nor their loss in the journal.
  Lose(lost, std::move(unlocked));
  for (const auto& [key, ranges] : lost.held()) {
    for (const LockRange& range : ranges) table_.Unlock(key, range);
  }
}

void Locks::Lose(const LockTable& lost, std::unordered_set<InodeId> files) {
  if (lost.held().empty() && files.empty()) return;
  std::set<uint32_t> of_ranges;  // the processes that have lost byte-range locks
  for (const auto& [key, ranges] : lost.held()) {
    const uint32_t process = ranges.front().pid;
    files.insert(key.inode);
    if (!ranges.front().IsWholeFile()) of_ranges.insert(process);
    const StatePtr state = core_.Find(key.inode);
    if (!state) continue;
    state->lock_users.Lose(key.owner, key.flock, ranges);
  }
  for (const auto& [inode, state] : core_.states) {
    if (state->lock_users.LoseCompanionsOf(of_ranges)) files.insert(inode);
  }
  if (!lost.held().empty()) {
    LogError("locks on {} files are lost, as on {}: programs that had one get errors until they open the file again",
             files.size(), core_.leases.NameOf(lost.held().begin()->first.inode));
  }
  core_.session.LoseLock();
  core_.session.LoseLeases();  // also forgets the permissions to write chunks, and invalidates the kernel's caches
  for (const InodeId inode : files) {
    if (const StatePtr state = core_.Find(inode)) discard_(state);
  }
}

void Locks::FillOpen(pb::OpenSessionRequest& request) {
  AddLocks(table_.held(), request);
  if (request.session() != 0) return;
  // The old session's leases are void, but the metaserver must still learn which locked files have buffered writes.
  for (const auto& [key, ranges] : table_.held()) {
    const StatePtr state = core_.Find(key.inode);
    if (state && state->HasUnstored()) request.add_exclusive(key.inode.value);
  }
  if (std::cmp_less_equal(request.locks_size(), kMaxRetaken)) return;
  request.clear_locks();
  const LockTable lost = std::exchange(table_, LockTable(core_.journal));
  Lose(lost, std::exchange(unlocked_early_, {}));
}

void Locks::Inherit(JournalEntry entry) {
  LockTable& table = core_.IsVirtual(InodeId(entry.As<LockRecord>().inode)) ? local_ : table_;
  table.Inherit(std::move(entry));
}

std::vector<Inheritance::Lock> Locks::EndInheriting() {
  for (const auto& [inode, state] : core_.states) {
    if (state->unlocked_early) unlocked_early_.insert(inode);
    for (const auto& [key, ranges] : table_.Of(inode))
      state->lock_users.Locked(LockUsers::kInherited, key.owner, key.flock);
  }
  std::vector<Inheritance::Lock> holders;
  for (const LockTable* table : {&table_, &local_}) {
    for (const auto& [key, ranges] : table->held()) holders.push_back({key.inode, key.owner, key.flock});
  }
  return holders;
}

}  // namespace shoal::client

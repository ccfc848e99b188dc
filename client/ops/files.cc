// The methods of Engine for open files: open, read, write, flush, fsync, close and lock.
#include <fcntl.h>
#include <sys/stat.h>

#include "client/ops/engine_impl.h"
#include "client/read/read_ahead.h"
#include "common/base/limits.h"
#include "common/cluster/posix_rules.h"

namespace shoal::client {
namespace {

Task<Result<Opened>> OpenSnapshotList(Engine& engine, EngineImpl& parts, const Cred& cred, InodeId list, int flags) {
  Opened opened;
  CO_TRY_ASSIGN(opened.attr, co_await engine.GetAttr(cred, list));
  const StatePtr state = parts.core.State(list);
  ApplyAttr(*state, opened.attr);
  opened.handle = parts.opens.MakeHandle(state, cred, flags);
  co_return opened;
}

Task<void> HandBackOnceCommitted(EngineImpl* engine, StatePtr state) {
  if (co_await engine->writer.AwaitCommit(state)) engine->leases.HandBack(state->inode);
}

void EndHandle(EngineImpl& engine, HandlePtr handle) {
  StatePtr state = handle->state();
  engine.opens.GotNone(*state);
  state->lock_users.RemoveHandle(handle->number());
  const bool writes = handle->writes();
  handle.reset();
  state->closing_handles -= writes;
  const bool hands_back = state->opens.count() == 1 && std::exchange(state->hands_back, false);
  engine.opens.End(state, writes);
  if (hands_back) engine.core.tasks.Spawn(HandBackOnceCommitted(&engine, std::move(state)));
}

// Keeps the file open until its overdue writes have ended. The metaserver would otherwise check them against the file's
// permissions.
Task<void> EndHandleLater(EngineImpl* engine, HandlePtr handle) {
  co_await engine->writer.FlushQuietly(handle->state());
  EndHandle(*engine, std::move(handle));
}

}  // namespace

Task<Result<Opened>> Engine::Open(const Cred& cred, InodeId inode, int flags) {
  if (flags & (O_ACCMODE | O_TRUNC)) {
    CO_TRY(impl_->core.session.numbers().CheckLive(inode));
    impl_->core.activity.Opens(cred, impl_->core.session.Clock(), flags);
  }
  // opendir(3) passes O_DIRECTORY, so record here that the process lists the directory: the listing itself may come
  // from a cache. An open that is only for fsync usually lacks the flag.
  if (flags & O_DIRECTORY) impl_->core.activity.Lists(cred, inode);
  // The metaserver records which users have changed a file. If the caller saves what it reads as a new file of this
  // name, the new file inherits that record. So commit other users' pending writes first, to get those users into it.
  if (const StatePtr open = impl_->core.shares_chunks ? impl_->core.Find(inode) : nullptr;
      open && !open->IsClean() && open->uncommitted.HasEditorBesides(cred.uid)) {
    CO_TRY(co_await impl_->writer.Flush(open));
  }
  if (impl_->core.session.numbers().IsList(inode))
    co_return co_await OpenSnapshotList(*this, *impl_, cred, inode, flags);
  if (std::optional<Opened> early = impl_->early.Open(impl_->core.session.Acting(cred), inode, flags)) {
    early->handle->read_ahead_ = impl_->small_files.Open(*early->handle);
    co_return std::move(*early);
  }
  Core& core = impl_->core;
  StatePtr state = core.State(inode);
  bool truncates = (flags & O_TRUNC) != 0;
  const Pin pin(core, state);
  // This flushes buffered data first, so that it is not lost if the truncation is refused.
  if (truncates) {
    CO_TRY(co_await impl_->writer.BeginTruncation(state, 0));
  }
  const uint64_t old_size = state->size();
  pb::OpenRequest request;
  request.set_inode(inode.value);
  request.set_flags(static_cast<uint32_t>(flags & (O_ACCMODE | O_TRUNC | O_APPEND | kOpenToExecute)));
  const OpenFiles::Opening opening(impl_->opens);
  request.set_open_id(opening.id());
  // The metaserver counts every open in the session, but only a truncating open changes stored metadata, and so is sent
  // as a mutation.
  const uint64_t since = core.leases.Now();
  Result<pb::OpenResponse> response = co_await core.session.Call<pb::OpenResponse>(
      pb::OPEN, request, cred, truncates ? CallKind::kMutate : CallKind::kRead);
  Opened opened;
  if (response) {
    opened.handle = impl_->opens.MakeHandle(state, cred, flags);
    ApplyAttr(*state, opened.attr = core.AttrOf(response->attr(), since, truncates), truncates);
    if (truncates) core.space.GiveBack(old_size);
    if (truncates) state->Truncated();
    if (truncates) impl_->stores.Cut(*state, 0);
    impl_->opens.TakeAnswer(*state, *response);
  } else if (truncates) {
    core.MayBeCut(inode);
  }
  if (truncates) impl_->writer.AllowWrites(state);
  if (!response) co_return Fail(std::move(response).error());
  opened.attr = WithLocal(*state, opened.attr);
  co_return opened;
}

// ---- reading and writing ----

Task<Result<Payload>> Engine::Read(Handle& handle, uint64_t offset, size_t length) {
  StatePtr state = handle.state_;
  const LeaseBook& leases = impl_->core.leases;
  // The read will have to fetch chunk locations. The metaserver gives them out regardless of the file's mode only if it
  // knows that the file is open here, so report the open now.
  if (state->opens.HasUnreported() && !state->locations.Cover(state->size())) impl_->opens.ReportLate(state);
  for (;;) {
    CO_TRY(impl_->core.CheckLocks(handle));
    CO_TRY(co_await impl_->leases.Acquire(state, LeaseMode::kShared));
    CO_TRY(state->lease.CheckProgram(state->attr));
    const uint64_t since = leases.Now(), epoch = state->lease.epoch();
    Result<Payload> result = co_await ReadUnderLease(handle, offset, length);
    CO_TRY(state->lock_users.Check(handle.number()));
    if (result && !state->held.empty()) state->held.Cover(offset, &*result);
    // The caller may cache the result. So return it only if the lease was held throughout, or if a lease recall in
    // progress will still invalidate the caller's cache. Otherwise read again.
    if (!result || HeldSince(state->inode, since)) co_return result;
    if (impl_->core.ending.Permit(state->inode, LeaseUse::kRead) && state->lease.AnswerRead(epoch, offset + length))
      co_return result;
  }
}

Task<Result<Payload>> Engine::ReadUnderLease(Handle& handle, uint64_t offset, size_t length) {
  StatePtr state = handle.state_;
  state->reader = handle.cred_.uid;
  state->range_plan.Read();
  impl_->small_files.NoteRead(*state, offset, length);
  const size_t most = impl_->core.options.read_ahead;
  const bool widens = most > 0 && length <= ReadAhead::kSmallRead;
  const bool reads_ahead = (most > kSmallFileBytes || handle.read_ahead_) && state->IsClean();
  if (!widens && !reads_ahead) {
    Result<Payload> result = co_await impl_->reader.Read(state, offset, length);
    co_return result;
  }
  if (!handle.read_ahead_) {
    handle.read_ahead_ = std::make_shared<ReadAhead>(impl_->core, impl_->reader, state);
    handle.read_ahead_->bridges_gaps = !(handle.flags() & O_DIRECT);
  }
  std::shared_ptr<ReadAhead> ahead = handle.read_ahead_;
  Result<Payload> result = co_await ahead->Read(offset, length);
  impl_->small_files.Watch(ahead);
  co_return result;
}

std::optional<Result<uint64_t>> Engine::TryWrite(Handle& handle, uint64_t offset, const Buffer& data, WriteHow how) {
  return impl_->admission.TryWrite(handle, offset, data, how);
}

Task<Result<uint64_t>> Engine::Write(Handle& handle, uint64_t offset, Buffer data, WriteHow how) {
  return impl_->admission.Write(handle, offset, std::move(data), how);
}

Task<Result<uint64_t>> Engine::Append(Handle& handle, Buffer record) {
  return impl_->admission.Append(handle, std::move(record));
}

// ---- flush, close and fsync ----

bool Engine::CloseNow(Handle& handle) {
  const StatePtr& state = handle.state_;
  if (handle.errors_seen_ != state->errors.count()) return false;
  if (!handle.writes() || state->IsClean()) return true;
  Core& core = impl_->core;
  if (!core.CheckLocks(handle) || core.options.flush_on_close || !core.space.IsPlenty() ||
      !core.leases.MayBuffer(state->inode))
    return false;
  impl_->closed.PushClosed(state, handle.cred().process);
  return true;
}

Task<Status> Engine::Flush(Handle& handle) {
  if (handle.writes() && !handle.state_->IsClean()) {
    CO_TRY(co_await impl_->writer.Flush(handle.state_));
  }
  co_return handle.state_->errors.Report(&handle.errors_seen_);
}

Task<Status> Engine::Release(HandlePtr handle, bool heard) {
  StatePtr state = handle->state_;
  state->exec_handles -= handle->executes();
  if (state->exec_handles == 0) state->lease.EndProgram();
  state->closing_handles += handle->writes();
  Status status;
  if (handle->writes() && !state->IsClean()) {
    if (heard) status = co_await impl_->writer.Settle(state);
    else co_await impl_->closed.Settle(state);
    if (status) status = co_await impl_->writer.CommitEarly(state);
  }
  if (!status) {
    impl_->core.tasks.Spawn(EndHandleLater(impl_.get(), std::move(handle)));
    co_return heard ? status : Status();
  }
  status = heard ? state->errors.Report(&handle->errors_seen_) : state->errors.Since(handle->errors_seen_);
  EndHandle(*impl_, std::move(handle));
  co_return status;
}

Task<Status> Engine::Fsync(Handle& handle, bool data_only) {
  if (impl_->core.IsVirtual(handle.inode())) co_return Status{};
  Status status = impl_->core.CheckLocks(handle);
  if (status) status = co_await impl_->fsync.Sync(handle.state_, data_only);
  Status sticky = handle.state_->errors.Report(&handle.errors_seen_);
  CO_TRY(impl_->core.CheckLocks(handle));
  if (!sticky) co_return sticky;
  if (status && !data_only) {
    EarlyCalls& early = impl_->early.calls();
    if (early.IsReviewing()) {
      co_await early.Reviewed();
      co_return co_await Fsync(handle, data_only);
    }
    if (early.TakeLoss(handle.inode())) co_return EarlyCalls::Loss();
  }
  co_return status;
}

// ---- locks ----

Task<Status> Engine::SetLock(const Cred& cred, InodeId inode, uint64_t owner, bool flock, const LockRange& range,
                             uint64_t wait_id) {
  return impl_->locks.Lock(cred, {inode, owner, flock}, range, wait_id);
}

Task<Status> Engine::SetLock(const Cred& cred, const Handle& handle, uint64_t owner, bool flock, const LockRange& range,
                             uint64_t wait_id) {
  const Locks::Key key{handle.inode(), owner, flock};
  if (range.exclusive) impl_->core.activity.Locks(cred, impl_->core.session.Clock());
  CO_TRY(impl_->core.CheckLocks(handle));
  CO_TRY(co_await impl_->locks.Lock(cred, key, range, wait_id));
  // The metaserver does not track locks on files in snapshots, so such a lock can't be lost.
  if (impl_->core.IsVirtual(key.inode)) co_return Status{};
  // The handle may have lost another lock during the wait. If so, give the new lock back and fail.
  const Status usable = handle.state_->lock_users.Check(handle.number());
  if (usable) handle.state_->lock_users.Locked(handle.number(), owner, flock);
  else (void)co_await impl_->locks.Unlock(cred, key, range);
  const bool covers_all = range.start == 0 && range.end == LockRange::kEnd;
  if (usable && wait_id != 0 && range.exclusive && covers_all && handle.writes())
    co_await impl_->leases.BeginLockedTurn(handle.state_);
  co_return usable;
}

Task<Status> Engine::Unlock(const Cred& cred, InodeId inode, uint64_t owner, bool flock, const LockRange& range) {
  const Locks::Key key{inode, owner, flock};
  impl_->core.activity.Unlocks(cred);
  impl_->leases.EndLockedTurn(inode);
  // If data is still buffered from a lease that was lost, flush it before unlocking. There is no lease to recall, so
  // nothing else would make the lock's next holder wait for that data.
  const StatePtr state = impl_->core.Find(inode);
  Status flushed;
  if (state && state->lease.expected_change() != 0) flushed = co_await impl_->writer.Flush(state);
  CO_TRY(co_await impl_->locks.Unlock(cred, key, range));
  co_return flushed;
}

void Engine::CancelLock(uint64_t wait_id) { impl_->locks.Cancel(wait_id); }

Task<Result<std::optional<LockRange>>> Engine::GetLock(const Cred& cred, InodeId inode, uint64_t owner,
                                                       const LockRange& range) {
  return impl_->locks.Test(cred, {inode, owner}, range);
}

bool Engine::HoldsLocks(InodeId inode, uint64_t owner, bool flock) const {
  return impl_->locks.Holds({inode, owner, flock});
}

bool Engine::HoldsPartOf(InodeId inode, uint64_t owner, bool flock, const LockRange& range) const {
  return impl_->locks.HoldsPartOf({inode, owner, flock}, range);
}

Status Engine::CheckLocks(const Handle& handle) { return impl_->core.CheckLocks(handle); }

void Engine::UseFence(LockFence* fence) { impl_->fence = fence; }

std::vector<std::pair<InodeId, Cred>> Engine::UnstoredFiles() const {
  std::vector<std::pair<InodeId, Cred>> files;
  for (const StatePtr& state : impl_->core.to_write) {
    if (state->HasUnstored()) files.emplace_back(state->inode, state->cred);
  }
  return files;
}

void Engine::DiscardUnstored(InodeId file) {
  if (const StatePtr state = impl_->core.Find(file)) impl_->leases.Discard(state);
}

std::string Engine::NameOf(InodeId inode) const { return impl_->core.leases.NameOf(inode); }

bool Engine::IsSoleUser(const Handle& handle) { return CheckLocks(handle) && impl_->core.IsSoleUser(*handle.state()); }

Task<void> Engine::StoreMapped(const Handle& handle) {
  const StatePtr& state = handle.state();
  if (!state->stored_by_mapping || !state->HasUnstored()) co_return;
  while (!co_await impl_->writer.Settle(state)) continue;
  while (state->HasUnstored() && !co_await impl_->writer.Commit(state)) continue;
}

Task<void> Engine::OwnIfUnshared(const Handle& handle) {
  const StatePtr& state = handle.state();
  if (!state->only_user || !impl_->core.may_write || !CheckLocks(handle)) co_return;
  (void)co_await impl_->leases.Acquire(state, LeaseMode::kExclusive);
  // Taking the exclusive lease has made other clients report their opens. Send an unlock that changes nothing, because
  // its answer says whether any other client has the file open.
  const Locks::Key nobody{state->inode, UINT64_MAX, false};
  (void)co_await impl_->locks.Unlock(handle.cred(), nobody, LockRange{.start = LockRange::kEnd});
}

}  // namespace shoal::client

#include "client/ops/write_admission.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "client/base/set_ids.h"
#include "client/base/xattrs.h"

namespace shoal::client {
namespace {

bool Appends(const Handle& handle, const WriteHow& how) {
  return how.append.value_or((handle.flags() & O_APPEND) != 0);
}

constexpr uint64_t kAtTheEnd = UINT64_MAX;

uint64_t PlaceOf(const Handle& handle, uint64_t offset, const WriteHow& how) {
  return Appends(handle, how) ? kAtTheEnd : offset;
}

// Returns whether the write depends on nothing that other clients write elsewhere in the file.
bool IsPlain(const Handle& handle, const WriteHow& how) {
  return !how.mapped && !how.if_version && !Appends(handle, how);
}

// Returns whether a write must wait for data that was buffered under a lost lease. The metaserver refuses that data if
// another client has changed the file since, and a new write must neither fail with it nor be appended after it. Writes
// from an mmap don't wait, since their pages may date from the lost lease too.
bool FollowsDoubtfulWrites(const InodeState& state, bool mapped) {
  return !mapped && state.lease.expected_change() != 0;
}

// Returns by how many bytes the write would extend the file. A write from an mmap never extends it.
QuotaCredit::Amount GrowthBy(const Handle& handle, uint64_t offset, size_t bytes, const WriteHow& how) {
  if (how.mapped || bytes == 0 || offset > kMaxFileSize) return {};
  if (Appends(handle, how)) return {.bytes = bytes};
  return {.bytes = offset + bytes - std::min(offset + bytes, handle.state()->size())};
}

}  // namespace

bool WriteAdmission::MayNeedCopy(const InodeState& state, uint64_t index) const {
  const bool may_be_coded = core_.has_codes && state.attr.size >= kMinCodedBytes;
  if (!core_.shares_chunks && !may_be_coded) return false;
  if (index * kChunkSize >= state.attr.size && !state.lease.ranged()) return false;
  const LocationPtr location = state.locations.Find(index);
  return !location || (location->written && location->lease == 0);
}

bool WriteAdmission::MayGather(const Handle& handle, uint64_t offset, size_t bytes, const WriteHow& how) const {
  if (!core_.space.IsPlenty() || !core_.gate.buffers() || !core_.session.IsStillConnected()) return false;
  const InodeState& state = *handle.state();
  if (Appends(handle, how)) offset = state.size();
  // A write past the end of the file may have to zero the rest of the last chunk, so check that chunk too.
  return !MayNeedCopy(state, std::min(offset, state.attr.size) / kChunkSize) &&
         !MayNeedCopy(state, (offset + bytes - 1) / kChunkSize);
}

bool WriteAdmission::HasLease(const Handle& handle, uint64_t offset, size_t bytes, const WriteHow& how) const {
  const InodeState& state = *handle.state();
  return leases_.MayGather(state, how.mapped, PlaceOf(handle, offset, how)) ||
         (IsPlain(handle, how) && leases_.MayGatherRange(state, offset, bytes));
}

std::optional<Result<uint64_t>> WriteAdmission::TryWrite(Handle& handle, uint64_t offset, const Buffer& data,
                                                         const WriteHow& how) {
  if (how.mapped && !stores_.UnstoredCompanions(*handle.state()).empty()) return std::nullopt;
  return MayGather(handle, offset, data.size(), how) ? Take(handle, offset, data, how) : std::nullopt;
}

Status WriteAdmission::MayWrite(const Handle& handle, bool mapped) const {
  if (core_.stopping) return Fail(ErrorCode::kCancelled, "the client is stopping");
  if (!handle.writes()) return Fail(ErrorCode::kBadHandle, "the file is not open for writing");
  TRY(core_.CheckLocks(handle));
  return mapped ? Status() : core_.may_write;
}

std::optional<Result<uint64_t>> WriteAdmission::Take(Handle& handle, uint64_t offset, const Buffer& data,
                                                     const WriteHow& how) {
  const InodeState& state = *handle.state();
  if (how.mapped && state.lock_users.DistrustsPages()) {
    leases_.DiscardPages(handle.state());  // the kernel keeps a refused page, as if it had been stored
    return LockLost();
  }
  TRY(MayWrite(handle, how.mapped));
  // Under a range lease, other clients may have made the file longer.
  if (how.if_size && (*how.if_size != state.size() || core_.leases.HasRanges(state.inode)))
    return Fail(ErrorCode::kWouldBlock);
  if (how.if_version && *how.if_version != state.data_version()) return Fail(ErrorCode::kWouldBlock);
  if (state.writes_blocked || !core_.gate.admits()) return std::nullopt;
  if (!HasLease(handle, offset, data.size(), how)) return std::nullopt;
  if (FollowsDoubtfulWrites(state, how.mapped)) return std::nullopt;
  // During a lease recall, mmap pages may be kept back to be merged with other clients' changes. These are exempt from
  // the limit on buffer memory: they can't be flushed yet to make room, and the kernel's limit on dirty pages bounds
  // them.
  const bool held = how.mapped && state.lease.HoldsPages();
  if (!held && !writer_.HasRoom(state, data.size())) return std::nullopt;
  const Attr* known = core_.leases.Find(state.inode);
  // A mapping's stores have been accepted already.
  if (!how.mapped) {
    TRY(CheckNotImmutable(known ? *known : state.attr));
  }
  const bool size_known = !known || known->change <= state.attr.change;
  if ((how.if_size || how.if_version) && !size_known) return std::nullopt;
  if (Appends(handle, how)) {
    if (!known || !size_known) return std::nullopt;
    offset = state.size();
  }
  if (offset > kMaxFileSize || data.size() > kMaxFileSize - offset) {
    return Fail(ErrorCode::kFileTooBig, "a file can have at most 4 PiB");
  }
  if (data.empty()) return offset;
  if (!held && writer_.HasUsedShare(state, offset)) return std::nullopt;
  if (!core_.credit.Spend(state.credit_target(), GrowthBy(handle, offset, data.size(), how))) return std::nullopt;
  return Add(handle, offset, data, how, size_known);
}

std::optional<Attr> WriteAdmission::TryTruncate(const Handle& handle, uint64_t size) {
  const StatePtr& state = handle.state();
  const Attr* known = core_.leases.Own(state->inode);
  if (!known || known->change > state->attr.change || !IsUnrestricted(*known) || HasSetIds(*known)) return std::nullopt;
  const bool admitted = MayWrite(handle, false) && !state->writes_blocked && core_.gate.admits() &&
                        leases_.MayGather(*state, false) && !FollowsDoubtfulWrites(*state, false);
  if (!admitted || state->stored_by_mapping || !writer_.CutBuffered(state, size)) return std::nullopt;
  state->uncommitted.AddEditor(handle.cred().uid);
  return WithLocal(*state, *known);
}

Result<uint64_t> WriteAdmission::Add(Handle& handle, uint64_t offset, const Buffer& data, const WriteHow& how,
                                     bool size_known) {
  const StatePtr& state = handle.state();
  if (how.mapped) {
    const bool exclusive = core_.leases.ModeOf(state->inode) == LeaseMode::kExclusive;
    TRY(state->lease.CheckMappedWrite(state->attr, exclusive));
    state->stored_by_mapping = true;
  }
  opens_.GotData(*state);
  state->uncommitted.AddEditor(handle.cred().uid);
  // The kernel writes mmap pages back through an arbitrary handle, so the real writer is unknown. Record every user who
  // opened the file for writing as having changed it.
  if (how.mapped) {
    for (const uint32_t uid : state->write_openers) state->uncommitted.AddEditor(uid);
  }
  // Decide whether the metaserver must clear the set-id bits when it is told of this write. The kernel asks for that on
  // every write by an ordinary user. But the client's access key may map the writer to another user, unknown to the
  // kernel, so check that here. Skip it if the file is known to have no such bits, which saves fdatasync a request.
  const Cred& acting = core_.session.Acting(handle.cred());
  const bool kills = how.kill_suid_sgid || (!how.mapped && &acting != &handle.cred() && !MayKeepSetIds(acting));
  const Attr* known = kills ? core_.leases.Own(state->inode) : nullptr;
  if (kills && (!known || HasSetIds(*known))) state->uncommitted.KillSetIds(handle.cred(), state->attr.gid);
  if (how.mapped && state->lease.HoldsPages()) {
    state->lease.GuardSuccessor(state->attr);
    state->held.Add(core_.journal, state->inode, offset, data);
    core_.to_write.insert(state);
    return offset;
  }
  if (how.mapped && size_known && state->attr.change > 0 && offset + data.size() > state->size()) {
    // Another client has truncated the file since the kernel last saw its size. A write from an mmap must not extend
    // the file, so keep only the bytes below the end.
    if (offset < state->size()) writer_.Add(state, offset, data.Slice(0, state->size() - offset));
    return offset;
  }
  state->range_plan.Wrote(offset, data.size(), state->lease.ranged());
  writer_.Add(state, offset, data);
  return offset;
}

Task<Result<uint64_t>> WriteAdmission::Write(Handle& handle, uint64_t offset, Buffer data, WriteHow how) {
  const StatePtr state = handle.state();
  if (how.mapped) co_await stores_.FlushCompanions(state);
  // The kernel drops a mapped page whose write-back fails, and its program may have ended. So that waits out an outage.
  const auto fails = [&](const Status& step) { return !step && !(how.mapped && IsOutage(step.error())); };
  for (const SteadyTime until = core_.Deadline();;) {
    if (how.asker.waits && !how.asker.waits(how.asker.who))
      co_return Fail(ErrorCode::kInterrupted, "the write was cancelled");
    const bool gathers = MayGather(handle, offset, data.size(), how);
    if (!gathers) writer_.Push(state);
    const uint64_t since = core_.next_seq, losses = core_.session.losses();
    std::optional<Result<uint64_t>> done = Take(handle, offset, data, how);
    if (done && *done && !gathers) {
      const Status stored = co_await writer_.PutThrough(state, since);
      if (!stored) {  // if a lost file lock is the cause, report that; the metaserver's error does not say so
        CO_TRY(core_.CheckLocks(handle));
      }
      // The client has only now learnt that its lease had ended before the write began. Nothing was stored, so retry
      // under a new lease.
      if (!stored && stored.error().code == ErrorCode::kStale && !how.mapped && core_.session.losses() != losses)
        continue;
      if (fails(stored)) co_return Fail(stored.error());
      if (!stored) continue;
    }
    if (done) co_return std::move(*done);
    const bool has_lease = HasLease(handle, offset, data.size(), how);
    if (has_lease && writer_.HasUsedShare(*state, Appends(handle, how) ? state->size() : offset)) {
      if (const Status waited = co_await Core::AwaitWrites(state, until); fails(waited)) co_return Fail(waited.error());
      continue;
    }
    const QuotaCredit::Amount growth = GrowthBy(handle, offset, data.size(), how);
    if (has_lease && !state->writes_blocked && !core_.credit.Covers(state->credit_target(), growth)) {
      // Register the range as waiting while the client asks for quota. The kernel may have locked the range's pages for
      // this write, so a lease recall must not wait for them.
      const FileLease::Range here(offset, data.size());
      state->lease.AddWaiting(here);
      Status asked = co_await core_.credit.Ask(handle.cred(), state->credit_target(), growth);
      state->lease.RemoveWaiting(here);
      // Other holders of range leases may have paid for the growth already, so learn the file's size before failing.
      if (!asked && state->lease.ranged()) {
        CO_TRY(co_await leases_.AcquireForWrite(state, offset, data.size()));
        continue;
      }
      // Fail only if the write still needs as much quota. Another write may have extended the file meanwhile.
      if (!asked && GrowthBy(handle, offset, data.size(), how).bytes >= growth.bytes) co_return Fail(asked.error());
      continue;
    }
    const Status admitted = co_await WaitForAdmission(&handle, {offset, data.size()}, &how, until);
    if (fails(admitted)) co_return Fail(admitted.error());
    if (!admitted) co_await core_.loop.Sleep(SendFailures::kLongestPause);
  }
}

Task<Result<uint64_t>> WriteAdmission::Append(Handle& handle, Buffer record) {
  const StatePtr state = handle.state();
  if (record.size() > kMaxRecord) {  // too large to be atomic: other clients would wait too long for the lease
    const uint64_t errors = state->errors.count();
    WriteHow how;
    how.append = true;
    how.kill_suid_sgid = !MayKeepSetIds(handle.cred());
    CO_TRY_ASSIGN(const uint64_t begin, co_await Write(handle, 0, std::move(record), how));
    CO_TRY(co_await writer_.Flush(state));
    CO_TRY(state->errors.Since(errors));
    co_return begin;
  }
  const auto mine = std::make_shared<Record>(Record{std::move(record), &handle, {}});
  records_[state->inode].push_back(mine);
  while (!mine->begin) {
    Status ready = MayWrite(handle, false);
    if (ready) ready = co_await leases_.Acquire(state, LeaseMode::kExclusive, true);
    if (!ready && ForgetRecord(state->inode, mine)) co_return Fail(std::move(ready).error());
    // Another call may be sending a batch of appends, perhaps with this record in it, so wait for that to end.
    while (state->writes_blocked && !mine->begin) co_await state->progress.Wait();
    if (!ready || mine->begin) continue;
    co_await writer_.BlockWrites(state);
    co_await AppendAll(state, TakeRecords(state->inode));
    writer_.AllowWrites(state);
  }
  opens_.GotData(*state);
  co_return std::move(*mine->begin);
}

// Removes and returns the file's oldest queued appends: at least one, and as many as fit into kMaxRecord bytes.
WriteAdmission::Records WriteAdmission::TakeRecords(InodeId inode) {
  Records& waiting = records_[inode];
  size_t size = 0, count = 0;
  while (count < waiting.size() && (count == 0 || size + waiting[count]->bytes.size() <= kMaxRecord))
    size += waiting[count++]->bytes.size();
  const auto end = waiting.begin() + static_cast<ptrdiff_t>(count);
  Records taken(waiting.begin(), end);
  waiting.erase(waiting.begin(), end);
  if (waiting.empty()) records_.erase(inode);
  return taken;
}

// Removes `record` from the file's queue. Returns false if it is not there, because another call has put it in a batch.
bool WriteAdmission::ForgetRecord(InodeId inode, const RecordPtr& record) {
  const auto waiting = records_.find(inode);
  if (waiting == records_.end() || std::erase(waiting->second, record) == 0) return false;
  if (waiting->second.empty()) records_.erase(waiting);
  return true;
}

// Appends `records` as one batch, so that threads that append to the same file share one wait for the servers. Stores
// each record's offset or error in that record. Requeues them if the lease or reserved quota is lacking.
Task<void> WriteAdmission::AppendAll(StatePtr state, Records records) {
  // If the record's handle has lost a file lock, stores that error as the record's result and returns true.
  auto is_refused = [this](const RecordPtr& one) {
    const Status usable = core_.CheckLocks(*one->handle);
    if (!usable) one->begin = Fail(usable.error());
    return !usable;
  };
  std::erase_if(records, is_refused);
  if (records.empty()) co_return;
  Payload all;
  for (const RecordPtr& one : records) all.push_back(one->bytes);
  std::vector<const Cred*> writers;
  for (const RecordPtr& one : records) writers.push_back(&one->handle->cred());
  const Result<std::optional<uint64_t>> begin = co_await writer_.Append(state, std::move(all), std::move(writers));
  if (!begin) std::erase_if(records, is_refused);
  if (begin && !*begin) {
    Records& waiting = records_[state->inode];
    waiting.insert(waiting.begin(), records.begin(), records.end());
    co_return;
  }
  const bool too_large =
      !begin && (begin.error().code == ErrorCode::kNoSpace || begin.error().code == ErrorCode::kFileTooBig ||
                 begin.error().code == ErrorCode::kQuota);
  if (too_large && records.size() > 1) {  // the batch does not fit, but single records may
    for (const RecordPtr& one : records) {
      Records alone(1, one);
      co_await AppendAll(state, std::move(alone));
    }
    co_return;
  }
  uint64_t offset = begin ? **begin : 0;
  for (const RecordPtr& one : records) {
    if (begin) one->begin = std::exchange(offset, offset + one->bytes.size());
    else one->begin = Fail(begin.error());
  }
}

// Waits for the first unmet condition for accepting the write. The caller must then check all conditions again.
Task<Status> WriteAdmission::WaitForAdmission(const Handle* handle, FileLease::Range write, const WriteHow* how,
                                              SteadyTime until) {
  const StatePtr& state = handle->state();
  const auto [offset, bytes] = write;
  const bool mapped = how->mapped;
  if (!core_.gate.admits()) {
    co_await core_.gate.WaitForChange();
    co_return Status{};
  }
  if (!HasLease(*handle, offset, bytes, *how)) {
    if (mapped) co_return co_await leases_.AcquireForMapping(state);
    const bool appends =
        PlaceOf(*handle, offset, *how) >= std::max(state->size(), core_.leases.AppendsFrom(state->inode));
    if (IsPlain(*handle, *how)) co_return co_await leases_.AskForWrite(state, write, appends, until);
    co_return co_await leases_.AcquireForWrite(state, offset, bytes, appends);
  }
  if (state->writes_blocked) {
    co_await state->progress.Wait();
    co_return Status{};
  }
  if (FollowsDoubtfulWrites(*state, mapped)) {
    // Register the range as waiting while the older writes are flushed. The kernel may have locked the range's pages
    // for this write, so a lease recall must not wait for them.
    state->lease.AddWaiting(write);
    Status flushed = co_await writer_.Flush(state);
    // If older writes still seem pending, the task that sent them has yet to finish, so let it run.
    if (FollowsDoubtfulWrites(*state, mapped)) co_await core_.loop.Yield();
    state->lease.RemoveWaiting(write);
    co_return flushed;
  }
  if (!writer_.HasRoom(*state, bytes)) co_return co_await writer_.MakeRoom(state, bytes);
  co_return co_await core_.Refresh(state);  // only a write that depends on the file's size gets here
}

}  // namespace shoal::client

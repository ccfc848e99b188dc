#include "client/ops/succession.h"

#include <sys/stat.h>

#include "client/ops/engine_impl.h"
#include "common/base/log.h"

namespace shoal::client {
namespace {
// How long a process that takes over the mount waits for a truncation that the previous process may have begun. After
// that the takeover continues, and only writes to that file go on waiting.
constexpr Duration kTruncationEnds = 500ms;
}  // namespace

Task<Result<Inheritance>> Succession::Succeed() {
  Inheritance inheritance;
  Status status = Load(&inheritance);
  if (status) status = co_await CatchUp();
  if (status) co_return inheritance;
  parts_.Abandon();
  (void)co_await parts_.Stop(0s);
  co_return Fail(std::move(status).error());
}

// ---- reading the journal ----

Status Succession::Load(Inheritance* inheritance) {
  CHECK(core_.journal);
  JournalHead& head = core_.journal->head();
  if (head.missing != 0 || !core_.journal->HasSession())
    return Fail(ErrorCode::kNotSupported, "the mount's journal had no room for all that was under way: mount again");
  StoreWord(head.generation, head.generation + 1);
  core_.next_seq = FirstNumberOf(head.generation);
  core_.inheriting = true;
  core_.gate.Set(WriteGate::Phase::kClosed);
  inheritance->planned = head.frozen != 0;
  for (Journal::Inherited& record : core_.journal->TakeInherited()) {
    TRY(LoadRecord(std::move(record), inheritance));
  }
  if (core_.session.id() == 0) return Fail(ErrorCode::kNotSupported, "the mount's session was closed: mount again");
  for (const Pin& file : files_) Prepare(file.state());
  inheritance->locks = parts_.locks.EndInheriting();
  parts_.leases.EndInheriting();
  for (const Pin& file : files_) file.state()->lease.EndDrop();
  return {};
}

Status Succession::LoadRecord(Journal::Inherited record, Inheritance* inheritance) {
  JournalEntry& entry = record.entry;
  switch (entry.kind()) {
    case RecordKind::kSession: core_.session.Inherit(std::move(entry)); break;
    case RecordKind::kEarly: return core_.session.InheritEarly(std::move(entry));
    case RecordKind::kKept: core_.session.InheritKept(std::move(entry)); break;
    case RecordKind::kPrefix: core_.session.numbers().Inherit(std::move(entry)); break;
    case RecordKind::kLease: {
      const LeaseRecord& lease = entry.As<LeaseRecord>();
      if (core_.IsVirtual(InodeId(lease.inode))) break;
      inheritance->cached.emplace_back(InodeId(lease.inode), lease.directory != 0);
      parts_.leases.Inherit(std::move(entry));
      break;
    }
    case RecordKind::kFile: LoadFile(std::move(entry)); break;
    case RecordKind::kHandle: {
      const uint64_t id = entry.As<HandleRecord>().id;
      inheritance->handles[id] = parts_.opens.InheritHandle(std::move(entry));
      break;
    }
    case RecordKind::kLock: parts_.locks.Inherit(std::move(entry)); break;
    case RecordKind::kSent: LoadSent(std::move(entry)); break;
    case RecordKind::kWrite: parts_.writer.Inherit(std::move(record)); break;
    case RecordKind::kUnstable: LoadUnstable(std::move(entry)); break;
    case RecordKind::kUnheard: LoadUnheard(std::move(entry)); break;
    default:
      // Detach first. Otherwise destroying the entries loaded so far would delete their records from the journal.
      core_.journal->Detach();
      return Fail(ErrorCode::kNotSupported, "the mount's journal has an unknown record: mount again");
  }
  return {};
}

void Succession::LoadFile(JournalEntry entry) {
  const FileRecord& record = entry.As<FileRecord>();
  const auto state = std::make_shared<InodeState>(core_.loop, InodeId(record.inode));
  // The journal has only these attributes. They suffice until the client gets a lease on the file, which brings the
  // rest.
  state->attr = {.inode = state->inode,
                 .mode = static_cast<uint32_t>(record.mode),
                 .nlink = 1,
                 .size = record.size,
                 .mtime_ns = static_cast<int64_t>(record.attr_mtime_ns),
                 .change = record.change};
  state->attr_in_doubt = true;
  state->cred.uid = static_cast<uint32_t>(record.uid);
  state->cred.gid = static_cast<uint32_t>(record.gid);
  state->Attach(core_.options.journal, std::move(entry));
  // The journal may flag the file's mmap pages as dating from a lost lease, which forces a check before they are
  // written. Ending an invalidation of the pages clears that flag, so begin a dummy invalidation here, which Load ends.
  // The flag stays if a real invalidation for a lost lease has begun by then.
  state->lease.BeginDrop();
  core_.states[state->inode] = state;
  files_.emplace_back(core_, state);
}

void Succession::LoadSent(JournalEntry entry) {
  const SentRecord& record = entry.As<SentRecord>();
  const StatePtr state = core_.Find(InodeId(record.inode));
  if (!state) return;
  if (record.unsettled != 0) {
    state->writers.Get(record.index)->unfenced = {ChunkId(record.chunk),
                                                  ChunkVersion(static_cast<uint32_t>(record.unsettled))};
  }
  state->uncommitted.Inherit(std::move(entry), Core::Now());
}

void Succession::LoadUnstable(JournalEntry entry) {
  const InodeId inode(entry.As<UnstableRecord>().inode);
  const uint64_t index = entry.As<UnstableRecord>().index;
  auto make = [&] {
    return std::make_unique<UnstableWrites>(core_.unstable, UnstableWrites::Place{core_.journal, inode, index});
  };
  if (const StatePtr state = core_.Find(inode)) {
    SyncProgress& disks = state->writers.Get(index)->disks;
    if (!disks.unstable()) disks.Resume(make());
    return disks.unstable()->Inherit(std::move(entry));
  }
  std::vector<UnsyncedChunk>& chunks = core_.unsynced[inode];
  auto chunk = std::ranges::find(chunks, index, &UnsyncedChunk::index);
  if (chunk == chunks.end()) chunk = chunks.insert(chunk, {index, make(), 0});
  chunk->unstable->Inherit(std::move(entry));
}

void Succession::LoadUnheard(JournalEntry entry) {
  const InodeId inode(entry.As<UnheardRecord>().inode);
  Error error = WriteErrors::Inherited(entry.As<UnheardRecord>().error_code);
  if (const StatePtr state = core_.Find(inode)) state->errors.Add(std::move(error));
  else core_.unheard_errors[inode] = {std::move(error), std::move(entry)};
}

// Returns whether the chunk's version must be raised separately, so that chunkservers refuse any writes of the previous
// process that are still in flight. If this process can resend all those writes, resending raises the version anyway.
static bool NeedsFence(const InodeState& state, const ChunkWriter& chunk) {
  return chunk.unfenced && (chunk.IsIdle() || state.uncommitted.IsTorn(chunk.index));
}

void Succession::Prepare(const StatePtr& state) {
  for (const auto& [index, chunk] : state->writers) state->fencing |= NeedsFence(*state, *chunk);
  const int discards = state->lease.discards();
  if (discards > 0) parts_.leases.Discard(state);
  for (int i = 0; i < discards; ++i) state->lease.EndDiscard();
  if (state->IsClean()) return;
  // Assume that the file was written through mmap, because the journal does not record whether it was.
  state->stored_by_mapping = true;
  core_.to_write.insert(state);
  state->opens.Add();
  dirty_.push_back(state);
  if (core_.leases.ModeOf(state->inode) == LeaseMode::kNone) state->lease.Lose(state->attr, true, false);
}

// ---- catching up with the metaserver ----

void Succession::CameTooLate() {
  for (const Pin& file : files_) {
    InodeState& state = *file.state();
    state.unverified = S_ISREG(state.attr.mode) && !core_.IsVirtual(state.inode);
  }
}

Task<Status> Succession::CatchUp() {
  CO_TRY(co_await core_.session.Start());
  if (const size_t failed = co_await core_.session.RepeatInherited(); failed > 0) {
    core_.write_errors.Add(failed);
    core_.session.LoseLeases(false);  // the cached state assumed that the failed operations would succeed, so drop it
  }
  Status all;
  do {
    TaskGroup group(core_.loop);
    for (const Pin& file : files_) group.Spawn(CatchUpFile(file.state(), &all));
    co_await group.Join();
  } while (all && std::ranges::any_of(files_, [](const Pin& file) { return file.state()->unverified.get(); }));
  if (core_.stopping) co_return Fail(ErrorCode::kCancelled, "the client is stopping");
  co_return all;
}

// Returns whether the file's change counter on the metaserver (`now`) exceeds the journal's only because of this
// mount's own work. That happens with a new file: the mount's previous process reported its size in the background, and
// perhaps renamed it, without raising the counter in the journal.
static bool WasCommitted(const InodeState& state, const pb::Attr& now) {
  const bool only_own = now.foreign_change() != 0 && now.foreign_change() <= state.attr.change;
  return only_own && now.change() > state.attr.change && state.attr.size == 0 && now.size() > 0 &&
         now.size() == state.uncommitted.end();
}

// Returns whether the file's change counter on the metaserver (`now`) is one above the journal's only because this
// client's session expired. On expiry the metaserver assumes that the client wrote the file: it raises the counter and
// sets mtime equal to ctime. The counter can also rise by one if an operation of ours was resent after another client's
// change, but then the two times differ.
static bool WasPresumedWritten(const InodeState& state, const pb::Attr& now) {
  const bool only_own = now.foreign_change() != 0 && now.foreign_change() <= state.attr.change;
  return only_own && now.change() == state.attr.change + 1 && now.size() == state.attr.size &&
         now.mtime_ns() == now.ctime_ns();
}

Task<void> Succession::CatchUpFile(StatePtr state, Status* all) {
  if (!state->unverified && core_.leases.ModeOf(state->inode) == LeaseMode::kNone) co_return;
  const uint64_t since = core_.leases.Now();
  pb::GetAttrRequest request;
  request.set_inode(state->inode.value);
  const Result<pb::AttrResponse> now =
      co_await core_.session.Call<pb::AttrResponse>(pb::GET_ATTR, request, state->cred, CallKind::kRead);
  if (!now && IsRetryable(now.error().code)) {
    *all = Fail(now.error());
    co_return;
  }
  const bool own =
      now && state->unverified && (WasCommitted(*state, now->attr()) || WasPresumedWritten(*state, now->attr()));
  for (uint64_t change = state->attr.change + 1; own && change <= now->attr().change(); ++change)
    state->lease.OwnChange(change);
  const bool changed = now && state->unverified && now->attr().change() != state->attr.change && !own;
  if (!now) FailHandles(state, ToString(now.error()));
  else if (changed) FailHandles(state, "it was changed while this mount had no session");
  if (!now || changed) parts_.leases.Discard(state);
  if (state->lease.IsDiscarding()) StoreWord(core_.journal->head().lost_changes, 1);
  if (now) {
    // Reset the change counter so that the metaserver's attributes win: ours may count an asynchronous operation that
    // was never sent.
    state->attr.change = 0;
    ApplyAttr(*state, core_.AttrOf(now->attr(), since));
  }
  state->unverified = false;
  if (now && S_ISREG(state->attr.mode) && !core_.IsVirtual(state->inode) && !state->writes_blocked)
    (void)co_await Within(kTruncationEnds, AwaitTruncation(state));
}

void Succession::FailHandles(const StatePtr& state, const std::string& why) {
  if (state->opens.count() == 0 || core_.stopping) return;
  LogError("inode {}: programs get errors until they open it again: {}", state->inode.value, why);
  state->lock_users.LoseInherited();
}

// ---- resuming service ----

void Succession::Proceed() {
  StoreWord(core_.journal->head().frozen, 0);
  core_.inheriting = false;
  core_.gate.Set(WriteGate::Phase::kOpen);
  for (StatePtr& state : std::exchange(dirty_, {})) core_.tasks.Spawn(FinishWriting(std::move(state)));
  for (const Pin& file : std::exchange(files_, {})) parts_.writer.Rest(file.state());
}

void Succession::NoteLoss() {
  StoreWord(head().lost_names, 1);
  StoreWord(head().lost_changes, 1);
}

Status Succession::ReportLoss(uint64_t JournalHead::*word) {
  if (head().*word == 0) return {};
  StoreWord(head().*word, 0);
  return Fail(ErrorCode::kIo,
              "some changes were lost after a crash, a power failure or a lost connection: see the log");
}

// Blocks writes to the file until any truncation begun by the previous process has ended, since an append would
// otherwise use the old size. It sends GET_EXTENTS only because the metaserver answers that after the truncation.
Task<Status> Succession::AwaitTruncation(StatePtr state) {
  co_await parts_.writer.BlockWrites(state);
  pb::GetExtentsRequest request;
  request.set_inode(state->inode.value);
  request.set_first_index(kMaxFileSize / kChunkSize);
  (void)co_await core_.session.Call<pb::GetExtentsResponse>(pb::GET_EXTENTS, request, state->cred, CallKind::kRead);
  parts_.writer.AllowWrites(state);
  co_return Status{};
}

Task<void> Succession::Fence(StatePtr state) {
  const std::vector<ChunkWriterPtr> chunks = state->writers.All();
  for (const ChunkWriterPtr& chunk : chunks) {
    if (!NeedsFence(*state, *chunk)) continue;
    const Status fenced = co_await parts_.locator.Fence(state, chunk);
    if (!fenced) FailHandles(state, "its last writes could not be settled: " + ToString(fenced.error()));
  }
  state->fencing = false;
  state->progress.WakeAll();
}

Task<void> Succession::FinishWriting(StatePtr state) {
  if (state->fencing) co_await Fence(state);
  co_await parts_.writer.FlushQuietly(state);
  parts_.opens.End(std::move(state), false);
}

}  // namespace shoal::client

#include "client/state/core.h"

#include <sys/stat.h>

#include <algorithm>
#include <random>

#include "client/base/xattrs.h"
#include "common/base/clock.h"
#include "common/base/fault_point.h"
#include "common/base/limits.h"
#include "common/cluster/acl.h"
#include "common/cluster/posix_rules.h"
#include "common/os/processors.h"
#include "common/proto/lease.pb.h"

namespace shoal::client {
namespace {

Task<void> RefreshAlone(Core& core, StatePtr state) { (void)co_await core.Refresh(std::move(state)); }

uint32_t ThreadsFor(const ClientOptions& options) {
  return options.threads ? options.threads : std::clamp(UsableProcessors() / 2, 1u, 8u);
}

void TakeXattrs(const pb::XattrList& from, Attr& attr) {
  // An empty, complete list also means that there are no xattrs. The metaserver sends one after it has removed a file's
  // only xattr, security.capability.
  attr.no_xattrs = from.all().empty() && !from.partial();
  if (attr.no_xattrs) return;
  auto list = std::make_shared<XattrList>();
  list->partial = from.partial();
  list->all.reserve(static_cast<size_t>(from.all_size()));
  for (const pb::XattrList::One& one : from.all()) {
    list->all.push_back({one.name(), std::nullopt});
    if (one.has_value() && (!IsAclName(one.name()) || CheckAcl(one.value()))) list->all.back().value = one.value();
  }
  attr.xattrs = std::move(list);
}

}  // namespace

static RpcContext& Introduce(RpcContext& context, const ClientOptions& options) {
  context.key = options.key;
  context.role = pb::ROLE_CLIENT;
  context.name = options.name;
  context.cluster_uuid = options.cluster;
  return context;
}

Core::Core(EventLoop& l, ClientOptions o, Metrics& m, SessionListener& listener)
    : loop(l),
      options(std::move(o)),
      workers(l, "bytes", ThreadsFor(options) - 1),
      session(l, options, Introduce(context, options), listener),
      servers(l, context, workers, session.waits()),
      tasks(l),
      room(l),
      rotation(std::random_device{}()),
      bytes_read(m.counter("shoal_client_read_bytes_total", "Bytes read from chunkservers")),
      bytes_written(m.counter("shoal_client_written_bytes_total", "Bytes written to chunkservers and acknowledged")),
      checksum_mismatches(
          m.counter("shoal_client_checksum_mismatches_total", "Received blocks that did not match their checksums")),
      hedged_reads(
          m.counter("shoal_client_hedged_reads_total", "Reads sent to a second replica because the first was slow")),
      degraded_reads(m.counter("shoal_client_degraded_reads_total",
                               "Reads of coded chunks that needed other parts than their own")),
      failed_reads(m.counter("shoal_client_failed_read_tries_total", "Failed attempts to read from a replica")),
      write_recoveries(
          m.counter("shoal_client_write_recoveries_total", "Chunks reported to the metaserver after a failed write")),
      write_errors(m.counter("shoal_client_write_errors_total", "Writes that failed, with their data lost")),
      closed_groups(m.counter("shoal_client_closed_groups_total", "Groups in which closed small files were sent")),
      spare_chunks(m.counter("shoal_client_spare_chunks_total", "New files that got a chunk placed beforehand")),
      prefetched(m.counter("shoal_client_prefetched_files_total", "Small files fetched before a program opened them")),
      prefetched_used(
          m.counter("shoal_client_prefetched_files_used_total", "Those of them that a program opened then")),
      early_calls(m.counter("shoal_client_early_calls_total",
                            "Metadata changes answered under an exclusive lease, before the metaserver executed them")),
      early_surprises(m.counter("shoal_client_early_surprises_total",
                                "Inodes that differed from what was predicted for such changes")),
      early_losses(
          m.counter("shoal_client_early_losses_total", "Those changes that the metaserver refused afterwards")) {}

StatePtr Core::State(InodeId inode) {
  StatePtr& state = states[inode];
  if (!state) {
    state = std::make_shared<InodeState>(loop, inode);
    state->attr.inode = inode;
    if (const Attr* known = leases.Find(inode)) {
      state->attr = *known;
      state->locations = ChunkLocations(leases.TakeLocations(inode));
    }
    if (journal) state->Attach(options.journal, journal->Add(FileRecord{inode.value}));
    if (auto it = unsynced.find(inode); it != unsynced.end()) {
      for (UnsyncedChunk& chunk : it->second) {
        state->writers.Get(chunk.index)->disks.Resume(std::move(chunk.unstable));
        if (chunk.user) state->cred = *chunk.user;
      }
      unsynced.erase(it);
    }
    state->Record();
    if (auto it = unheard_errors.find(inode); it != unheard_errors.end()) {
      state->errors.Add(std::move(it->second.error));
      unheard_errors.erase(it);
    }
  }
  return state;
}

// Handles attributes `told` from the metaserver, for a file whose cached attributes may include changes that were lost.
// If `told` is certainly newer, it replaces them even though its change counter may be lower. That is certain if it
// comes with a lease, or shows a later change by another client.
static void ResolveDoubt(InodeState& state, const Attr& told) {
  if (MUTATED("attr:doubt")) return;
  const bool changed_by_others = state.attr.foreign_change && told.foreign_change > state.attr.foreign_change;
  if (!told.leased && !changed_by_others) return;
  state.attr_in_doubt = false;
  if (told.change > state.attr.change) return;
  state.attr.change = 0;
  ApplyAttr(state, told);
}

Attr Core::AttrOf(const pb::Attr& from, uint64_t since, bool own) {
  session.HearStamp(from.ctime_ns());
  Attr attr = FromProto(from);
  if (IsVirtual(attr.inode)) {
    attr.leased = true;
    if (S_ISDIR(attr.mode) && from.rights_changed()) leases.Forget(attr.inode);  // so that no names are cached
    else snapshot_leases.Take(attr, Now());
    return attr;
  }
  const auto mode = static_cast<LeaseMode>(std::min(from.lease(), 2u));
  attr.leased = (mode != LeaseMode::kNone && leases.Take(attr.inode, mode, S_ISDIR(attr.mode), since)) ||
                leases.HeldSince(attr.inode, since);
  attr.leased = attr.leased && leases.Learn(attr, since);
  if (from.path_lease()) leases.TakePath(attr, since);
  if (attr.leased && S_ISDIR(attr.mode)) leases.LearnEntries(attr.inode, from.entries());
  if (attr.leased && from.has_quota()) leases.LearnQuota(attr.inode, from.quota(), since);
  if (own && !attr.leased) leases.Changed(attr.inode);
  if (const StatePtr state = Find(attr.inode); state && state->attr_in_doubt) ResolveDoubt(*state, attr);
  return attr;
}

Attr Core::Seen(const pb::Attr& from, uint64_t since, bool own) {
  Attr attr = AttrOf(from, since, own);
  StatePtr state = Find(attr.inode);
  if (!state) return attr;
  ApplyAttr(*state, attr, own);
  return WithLocal(*state, attr);
}

Task<Status> Core::Refresh(StatePtr state) {
  pb::GetAttrRequest request;
  request.set_inode(state->inode.value);
  const uint64_t since = leases.Now();
  Result<pb::AttrResponse> response =
      co_await session.Call<pb::AttrResponse>(pb::GET_ATTR, request, state->cred, CallKind::kRead);
  if (!response) co_return Fail(std::move(response).error());
  (void)Seen(response->attr(), since);
  co_return Status{};
}

void Core::RefreshInBackground(StatePtr state) { tasks.Spawn(RefreshAlone(*this, std::move(state))); }

Task<void> Core::DelayRecall(InodeId inode) {
  const Cred cred;
  pb::DelayRecallRequest request;
  request.set_inode(inode.value);
  // If this fails, the recall's wait ends at its time limit.
  (void)co_await session.Call<pb::DelayRecallResponse>(pb::DELAY_RECALL, request, cred, CallKind::kUnqueued);
}

Status Core::CheckNoWriter(InodeId inode) const {
  const StatePtr state = Find(inode);
  if (!state || state->write_handles == state->closing_handles) return {};
  return Fail(ErrorCode::kBusy, "this program has it open for writing: close it, and try again");
}

void Core::MayBeCut(InodeId inode) {
  leases.Changed(inode);
  const StatePtr state = Find(inode);
  if (!state) return;
  state->locations.Clear();
  ++state->data_epoch;
}

Status Core::CheckLocks(const Handle& handle) {
  DoubtLeasesIfSilent();  // check now: a process that was stopped may get here before its timers run
  return handle.state()->lock_users.Check(handle.number());
}

void Core::DoubtLeasesIfSilent() {
  if (session.Silent() && !leases.held().empty()) session.LoseLeases(false);
}

StatePtr Core::Find(InodeId inode) const {
  auto it = states.find(inode);
  return it == states.end() ? nullptr : it->second;
}

bool Core::HasUnheardErrors() const {
  return !unheard_errors.empty() ||
         std::ranges::any_of(states, [](const auto& entry) { return entry.second->errors.unheard() != nullptr; });
}

// Root can always reach the file, so return null, which stands for root. But if the client's key maps root to another
// user, the user who had the file open last is likelier to have access.
std::shared_ptr<const Cred> Core::UserToSync(const InodeState& state) {
  if (!session.IsSquashed(session.Acting(Cred()))) return nullptr;
  const Cred& user = state.cred;
  const bool same =
      last_user && last_user->uid == user.uid && last_user->gid == user.gid && last_user->groups == user.groups;
  if (!same) last_user = std::make_shared<const Cred>(Cred{.uid = user.uid, .gid = user.gid, .groups = user.groups});
  return last_user;
}

// Removes the file's state from memory if the file is closed and has no pending writes. `state` may have been removed
// already, by another task that waited for the same answer. Then do nothing: its unsynced writes have been moved out,
// and the file may have a new state.
void Core::DropIfUnused(const StatePtr& state) {
  if (Find(state->inode) != state) return;
  if (state->opens.count() > 0 || state->IsPinned() || !state->IsClean() || state->writes_blocked) return;
  to_write.erase(state);
  if (state->data_epoch > 0) leases.Written(state->inode);
  // Check whether the file was deleted. If `change` is 0, `attr` was never filled in, so nlink == 0 proves nothing.
  if (state->attr.change > 0 && state->attr.nlink == 0) {
    leases.Forget(state->inode);
  } else {
    const bool refreshed = state->locations.refreshed();
    leases.KeepLocations(state->inode, state->locations.Take(), refreshed);
    if (const Error* error = state->errors.unheard()) {
      Unheard& kept = unheard_errors[state->inode];
      kept.error = *error;
      if (journal) kept.record = journal->Add(UnheardRecord{state->inode.value, static_cast<uint64_t>(error->code)});
    }
    for (const auto& [index, writer] : state->writers) {
      if (writer->disks.IsDurable()) continue;
      unsynced[state->inode].push_back({index, writer->disks.TakeUnstable(), next_seq, UserToSync(*state)});
    }
  }
  state->record.Withdraw();
  state->uncommitted.Settle();
  states.erase(state->inode);
}

Task<Status> Core::OpensReported(StatePtr state, SteadyTime until) {
  const uint64_t next = state->opens.next_report();
  std::unique_ptr<EventLoop::Timer> alarm;
  while (state->opens.HasReportsBefore(next)) {
    if (Now() >= until) co_return Fail(ErrorCode::kTimeout, "the metaserver did not answer the open");
    if (!alarm && until != SteadyTime::max())
      alarm = loop.RunAfter(until - Now(), [state] { state->progress.WakeAll(); });
    co_await state->progress.Wait();
  }
  co_return Status{};
}

Task<Status> Core::AwaitWrites(StatePtr state, SteadyTime until) {
  co_await state->progress.Wait();
  const Error* overdue = Now() >= until ? state->Overdue() : nullptr;
  if (overdue) co_return Fail(*overdue);
  co_return Status{};
}

Task<void> Core::AwaitProgress(StatePtr state, SteadyTime until, std::function<bool()> is_over) {
  if (is_over()) co_return;
  const auto alarm = loop.RunAfter(std::max(until - Now(), Duration()), [&state] { state->progress.WakeAll(); });
  while (!is_over() && !stopping && Now() < until) co_await state->progress.Wait();
}

Attr FromProto(const pb::Attr& from) {
  Attr attr;
  attr.inode = InodeId(from.inode());
  attr.mode = from.mode();
  attr.nlink = from.nlink();
  attr.uid = from.uid();
  attr.gid = from.gid();
  attr.copies = from.copies();
  attr.rdev = from.rdev();
  attr.size = from.size();
  attr.allocated_bytes = from.allocated_bytes();
  attr.atime_ns = from.atime_ns();
  attr.mtime_ns = from.mtime_ns();
  attr.ctime_ns = from.ctime_ns();
  attr.btime_ns = from.btime_ns();
  attr.change = from.change();
  attr.foreign_change = from.foreign_change();
  attr.no_xattrs = from.no_xattrs();
  if (from.has_xattrs()) TakeXattrs(from.xattrs(), attr);
  attr.is_area = from.is_area();
  attr.written_elsewhere = from.written_elsewhere();
  return attr;
}

void ApplyAttr(InodeState& state, const Attr& attr, bool own) {
  if (attr.change < state.attr.change) return;
  if (attr.change > state.attr.change + (own ? 1 : 0) || attr.size < state.attr.size) {
    // Another client may have changed the file, so fetch its chunk locations again.
    state.locations.ForgetUngranted();
  }
  if (attr.size > state.attr.size && state.attr.size >= kMinCodedBytes && state.attr.size % kChunkSize != 0) {
    // The file has grown, so refetch the location of its former last chunk. After a metadata restore, the metaserver
    // clears stale bytes beyond the old end without raising the change counter. If it had to turn an erasure-coded
    // chunk into replicas for that, the cached location names parts that still hold those bytes.
    const uint64_t last = state.attr.size / kChunkSize;
    const LocationPtr known = state.locations.Find(last);
    if (known && known->written && known->lease == 0) state.locations.Forget(last);
  }
  if (own) state.lease.OwnChange(attr.change);
  state.attr = attr;
  state.Record();
}

namespace {

// Returns how many blocks of chunk `index` lie below the file size `size`.
int64_t BlocksUpTo(uint64_t size, uint64_t index) {
  const uint64_t start = index * kChunkSize;
  return size <= start ? 0 : static_cast<int64_t>((std::min(size - start, kChunkSize) + kBlockSize - 1) / kBlockSize);
}

// Estimates how many blocks this client's pending writes add to the metaserver's count for the file, so that st_blocks
// includes them as with ext4's delayed allocation. A write that may either overwrite data or fill a hole is assumed to
// fill a hole. `known` is the file size that the metaserver has.
int64_t BlocksUntold(const InodeState& state, uint64_t known) {
  int64_t sum = 0;
  auto add = [&](uint64_t index, const std::optional<uint32_t>& stored, const ChunkWriter* writer) {
    const int64_t coming = writer ? writer->blocks() : 0, full = BlocksUpTo(state.size(), index);
    const LocationPtr location = state.locations.Find(index);
    if (location && location->blocks) {
      const int64_t told = *location->blocks, now = stored.value_or(*location->blocks);
      sum += std::max(now, std::min(full, now + coming)) - told;
    } else {  // without a block count, the metaserver assumes that the chunk has no holes
      sum += std::clamp<int64_t>(full - BlocksUpTo(known, index), 0, coming);
    }
  };
  for (const auto& [index, sent] : state.uncommitted.sent()) {
    add(index, sent.blocks, state.writers.Find(index).get());
  }
  for (const auto& [index, writer] : state.writers) {
    if (!writer->IsIdle() && !state.uncommitted.HasSent(index)) add(index, {}, writer.get());
  }
  return sum;
}

}  // namespace

Attr WithLocal(const InodeState& state, Attr attr) {
  if (attr.change < state.attr.change) {
    const bool leased = attr.leased;
    attr = state.attr;
    attr.leased = leased;
  }
  const uint64_t known = attr.size;
  state.uncommitted.ApplyTo(attr);
  if (state.uncommitted.HasMtime() && attr.size > 0) {
    const int64_t blocks = static_cast<int64_t>(attr.allocated_bytes / kBlockSize) + BlocksUntold(state, known);
    // Report at least one block, because some programs assume that a file without blocks is all holes.
    const uint64_t full = (attr.size + kBlockSize - 1) / kBlockSize;
    attr.allocated_bytes =
        std::clamp<uint64_t>(static_cast<uint64_t>(std::max<int64_t>(blocks, 1)), 1, full) * kBlockSize;
  }
  return attr;
}

}  // namespace shoal::client

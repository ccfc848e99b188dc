// SET_VERSION: the second step of a chunk's recovery. Makes the replica equal to the source replica that the metaserver
// has chosen, and then durably raises its version.
#include <fmt/format.h>

#include <algorithm>

#include "chunkserver/ops/building.h"
#include "chunkserver/ops/copy.h"
#include "chunkserver/ops/service.h"
#include "common/base/fault_point.h"
#include "common/base/log.h"

namespace shoal {
namespace {

// Handles a failure to store a replica's new version. A lack of resources or a read-only file system has not harmed the
// replica, so it is recorded against the disk only. Any other error marks the replica as bad.
void JudgeUnraised(ReplicaStore& store, const std::shared_ptr<Replica>& replica, const Error& why) {
  if (IsScarcity(why.code) || why.code == ErrorCode::kReadOnly) return replica->disk.Note(why);
  store.trust().MarkBad(replica, why);
}

// Writes the replica's new version without syncing it, so that the replicas of a batch can share one sync. RaiseOnDisk
// must follow. Call on a disk thread.
Status WriteVersionOnDisk(ReplicaStore& store, const std::shared_ptr<Replica>& replica, ReplicaFile& file,
                          ChunkVersion version) {
  std::lock_guard sync(replica->sync);
  std::unique_lock io(replica->io);
  TRY(replica->Check(ReplicaUse::kOpen));
  Status written = file.WriteVersion(version);
  io.unlock();
  if (!written) JudgeUnraised(store, replica, written.error());
  FAULT_POINT("batch:version-written");
  return written;
}

// Makes the replica's data and new version durable, and lets it accept writes again. `whole` says that all blocks were
// verified or rewritten. `written` says that WriteVersionOnDisk has already written the version. Call on a disk thread.
Status RaiseOnDisk(ReplicaStore& store, const std::shared_ptr<Replica>& replica, std::shared_ptr<ReplicaFile> file,
                   ChunkVersion version, uint64_t lease, bool whole, bool written) {
  std::lock_guard sync(replica->sync);
  std::unique_lock io(replica->io);
  TRY(replica->Check(ReplicaUse::kOpen));
  if (Status raised = written ? file->Sync(0) : file->SetVersion(version); !raised) {
    io.unlock();
    JudgeUnraised(store, replica, raised.error());
    return raised;
  }
  FAULT_POINT("version-raise:set-one");
  (void)file->CountBlocks();
  if (replica->unsynced().name) {
    TRY(store.syncer().SyncName(replica));
  }
  replica->Raised(version, lease, whole);
  store.trust().Review(*replica);
  return {};
}

// Reads a repaired replica back, and marks it as bad if blocks are still unreadable. Otherwise it would stay in the
// replication chain, and fail the same write again.
Task<Status> ReadBack(ReplicaStore& store, std::shared_ptr<Replica> replica, Copying* copying) {
  CO_TRY_ASSIGN(const std::vector<uint32_t> damaged, co_await copying->FindDamaged());
  if (damaged.empty()) co_return Status();
  const Error why{ErrorCode::kCorrupt,
                  fmt::format("{} blocks can't be read although they were written again", damaged.size())};
  store.trust().MarkBad(replica, why);
  co_return Fail(why);
}

OtherReplicas OthersOf(const pb::SetVersionRequest& message) {
  OtherReplicas others{{message.others().begin(), message.others().end()}, message.sure_others()};
  others.replicas.insert(others.replicas.end(), message.retired().begin(), message.retired().end());
  others.retired = static_cast<size_t>(message.retired_size());
  return others;
}

Status ReportLost(const std::vector<uint32_t>& blocks, const pb::SetVersionRequest& message,
                  pb::SetVersionResponse* response) {
  response->mutable_lost_blocks()->Assign(blocks.begin(), blocks.end());
  if (blocks.empty() || message.accept_lost()) return {};
  return Fail(ErrorCode::kCorrupt,
              fmt::format("{} blocks, starting with block {}, are damaged on every reachable replica", blocks.size(),
                          blocks.front()));
}

// Returns a digest of the replica's checksum table, or 0 if the table can't be read. Call on a disk thread.
uint64_t ReadDigest(Replica& replica, ReplicaFile& file) {
  std::shared_lock io(replica.io);
  const Result<std::vector<uint64_t>> table = file.ReadTable();
  return table ? KnownDigestOf(*table) : 0;
}

}  // namespace

// Deals with blocks that were being written at a crash or power cut and don't match their checksums. If the request
// names a source replica, Level copies them from it later. Otherwise they are fetched from any replica that has them
// intact. A block that is intact nowhere is normally accepted as it is on disk, unless it was damaged before the crash.
// Returns true if damaged blocks remain for the caller to repair.
Task<Result<bool>> Service::Settle(std::shared_ptr<Replica> replica, std::shared_ptr<ReplicaFile> file,
                                   const pb::SetVersionRequest& message, pb::SetVersionResponse* response) {
  OnQueue find(loop_, replica->disk.work().For(replica->chunk), [&] {
    std::unique_lock io(replica->io);
    return file->FindDoubtful();
  });
  Result<std::vector<uint32_t>> blocks = co_await find;
  if (!blocks) {
    node_.store->trust().Judge(replica, blocks.error());
    co_return Fail(std::move(blocks).error());
  }
  if (blocks->empty() || !message.source().empty()) co_return false;
  if (message.table_is_current()) co_return true;
  size_t found = blocks->size();
  Copying copying(loop_, node_, peers_, std::nullopt, OthersOf(message), replica, file, 0);
  CO_TRY(co_await copying.Heal(&*blocks, true));
  if (!blocks->empty() && message.await_others() && !replica->suspect()) {
    replica->disk.history().suspects().Add({replica->name()}, Suspects::Sign::kTorn);
    co_return Fail(
        ErrorCode::kNotReady,
        fmt::format("{} blocks are torn or damaged, and only absent replicas can tell which", blocks->size()));
  }
  OnQueue accept(loop_, replica->disk.work().For(replica->chunk), [&] {
    std::unique_lock io(replica->io);
    return file->Accept(*blocks);
  });
  Result<uint32_t> accepted = co_await accept;
  if (!accepted) co_return Fail(std::move(accepted).error());
  node_.metrics.accepted_blocks.Add(*accepted);
  response->set_accepted_blocks(response->accepted_blocks() + *accepted);
  LogWarning(
      "chunk {:016x}: {} blocks do not match their checksums after a power failure: {} were restored from other replicas, {} were good on none and are accepted as they are, {} were damaged before and stay so",
      replica->chunk.value, found, found - blocks->size(), *accepted, blocks->size() - *accepted);
  co_return *accepted < blocks->size();
}

// Repairs a damaged replica that has no source to copy from, because it is itself the recovery's source. Fetches the
// damaged blocks from the other replicas. A block that is good on none keeps its checksum, and so stays unreadable
// until it is overwritten.
Task<Status> Service::Heal(std::shared_ptr<Replica> replica, std::shared_ptr<ReplicaFile> file,
                           const pb::SetVersionRequest& message, pb::SetVersionResponse* response) {
  Copying copying(loop_, node_, peers_, std::nullopt, OthersOf(message), replica, file, 0);
  Result<std::vector<uint32_t>> blocks = co_await copying.FindDamaged();
  if (!blocks) co_return Fail(std::move(blocks).error());
  size_t found = blocks->size();
  CO_TRY(co_await copying.Heal(&*blocks, false));
  OnQueue keep(loop_, replica->disk.work().For(replica->chunk), [&] { return file->KeepLost(*blocks); });
  CO_TRY(co_await keep);
  node_.metrics.healed_blocks.Add(found - blocks->size());
  LogWarning("chunk {:016x}: {} blocks were damaged: {} were restored from other replicas, {} are good on none",
             replica->chunk.value, found, found - blocks->size(), blocks->size());
  co_return ReportLost(*blocks, message, response);
}

Task<Status> Service::Level(std::shared_ptr<Replica> replica, std::shared_ptr<ReplicaFile> file,
                            const pb::SetVersionRequest& message, bool verify_own, pb::SetVersionResponse* response,
                            bool* whole) {
  if (message.source_digest() && message.lost_blocks().empty()) {
    Copying own(loop_, node_, peers_, std::nullopt, {}, replica, file, 0);
    CO_TRY_ASSIGN(const bool equal, co_await own.HasDigest(message.source_digest(), verify_own));
    *whole = equal && verify_own;
    if (equal) co_return Status();
  }
  auto connection = co_await peers_.Get(message.source(), 0, 5s);
  if (!connection) co_return Fail(connection.error().code, message.source() + ": " + connection.error().message);
  const bool unraised = message.source_version() != 0;
  // If the source could not raise its own version, ask for version zero, which matches any. That is safe because the
  // source accepts no writes now, and it works even if the source was taken out of service.
  const ChunkVersion version{unraised ? 0 : message.new_version()};
  const CopySource source{*connection, replica->chunk, version, InstanceId{message.source_instance()}, {}, unraised};
  Result<SourceTable> table = co_await FetchTable(source);
  if (!table) co_return Fail(table.error().code, "the source's table: " + table.error().message);
  Copying copying(loop_, node_, peers_, source, OthersOf(message), replica, file, 0);
  const std::set<uint32_t> lost(message.lost_blocks().begin(), message.lost_blocks().end());
  OnQueue note(loop_, replica->disk.work().For(replica->chunk), [&] {
    replica->disk.history().WillWrite(replica->name(), file->header().version);
    return Status();
  });
  CO_TRY(co_await note);
  Status level = co_await copying.Level(*table, verify_own, lost);
  if (!level) {
    if (level.error().code == ErrorCode::kCorrupt || level.error().code == ErrorCode::kIo) {
      LogWarning("updating chunk {:016x} from its source: {}", replica->chunk.value, level.error().message);
    }
    co_return level;
  }
  if (unraised && !copying.still_damaged().empty()) {
    // Check that the source still works. If it has failed meanwhile, the missing blocks must not be reported as lost.
    CO_TRY(co_await FetchTable(source));
    CO_TRY(ReportLost(copying.still_damaged(), message, response));
  }
  *whole = verify_own && copying.still_damaged().empty() && std::ranges::count(table->entries, kUnreadable) == 0;
  if (*whole && copying.bytes() > 0 && replica->disk.damaged().Has(replica->name())) {
    CO_TRY(co_await ReadBack(*node_.store, replica, &copying));
  }
  LogInfo("updated chunk {:016x} from {}: {} bytes copied", replica->chunk.value, message.source(), copying.bytes());
  co_return Status();
}

// Brings the replica's blocks to their final content before its version is raised: repairs damage, resolves writes that
// a crash interrupted, and copies differing blocks from the source replica.
Task<Status> Service::Prepare(std::shared_ptr<Replica> replica, std::shared_ptr<ReplicaFile> file,
                              const pb::SetVersionRequest& message, pb::SetVersionResponse* response, bool* whole) {
  const bool known = replica->position().known && !replica->suspect();
  bool damaged = replica->Is(Standing::kDamaged) || message.verify();
  *whole = false;
  if (damaged) {
    OnQueue mend(loop_, replica->disk.work().For(replica->chunk), [&]() -> Result<uint32_t> {
      std::unique_lock io(replica->io);
      // Scrubbing skips replicas that are known to be damaged, so check here that the file has not also been deleted or
      // replaced.
      TRY(node_.store->CheckName(*replica, file->file()));
      // Check that the disk can be read at all. If it can't, Mend would take every page for damaged and overwrite it.
      TRY(replica->disk.ProbeReads());
      return file->Mend(true);
    });
    Result<uint32_t> mended = co_await mend;
    if (!mended) {
      // The replica can't be repaired, so mark it as bad. Another replica may still serve as the recovery's source.
      if (IsBadReplica(mended.error().code)) node_.store->trust().MarkBad(replica, mended.error());
      co_return Fail(std::move(mended).error());
    }
  }
  if (file->in_doubt()) {
    CO_TRY_ASSIGN(const bool lost, co_await Settle(replica, file, message, response));
    damaged |= lost;
  }
  // Copy differing blocks from the source replica. If the number of our last write is not known, as after a restart,
  // also verify our own blocks, since the server may have died in the middle of writing one.
  if (!message.source().empty())
    co_return co_await Level(replica, file, message, !known || damaged || message.source_version(), response, whole);
  if (damaged) {
    CO_TRY(co_await Heal(replica, file, message, response));
    *whole = response->lost_blocks().empty();
  }
  co_return Status();
}

Task<Status> Service::RaiseVersion(std::shared_ptr<Replica> replica, const pb::SetVersionRequest& message,
                                   pb::SetVersionResponse* response, SyncBarrier* barrier) {
  Result<std::shared_ptr<ReplicaFile>> file = co_await OpenFor(replica, Content());
  if (!file) co_return Fail(std::move(file).error());
  const bool damaged = replica->Is(Standing::kDamaged);
  bool whole = false;
  Status prepared = co_await Prepare(replica, *file, message, response, &whole);
  // If Prepare has just discovered damage, run it again, so that it repairs the replica first.
  bool again = !prepared && prepared.error().code == ErrorCode::kCorrupt && !damaged;
  if (again) prepared = co_await Prepare(replica, *file, message, response, &whole);
  if (!prepared) co_return prepared;
  FAULT_POINT("version-raise:levelled");
  const ChunkVersion version{message.new_version()};
  // A small replica in a batch of orders writes its version first, and shares the sync with the others. Don't do that
  // if the replica may lack writes: writing the version clears that state, which must last until the version is
  // durable.
  const bool shares =
      barrier && replica->disk.packs().Has(replica->name()) && !(*file)->in_doubt() && !(*file)->overwritten();
  const DiskQueue::Entrance queue = replica->disk.work().For(
      replica->chunk, shares ? DiskQueue::Priority::kBackground : DiskQueue::Priority::kClient);
  if (shares) {
    OnQueue write(loop_, queue, [&] { return WriteVersionOnDisk(*node_.store, replica, **file, version); });
    CO_TRY(co_await write);
    co_await SyncBarrier::Wait(barrier);
  }
  OnQueue raise(loop_, queue, [&] {
    if (message.want_digest()) response->set_digest(ReadDigest(*replica, **file));
    if (message.want_nonzero_end()) {
      const std::shared_lock io(replica->io);
      if (const Result<uint32_t> end = (*file)->FindNonzeroEnd()) response->set_nonzero_end(*end);
    }
    return RaiseOnDisk(*node_.store, replica, *file, version, message.lease(), whole, shares);
  });
  CO_TRY(co_await raise);
  if (std::optional<uint32_t> blocks = (*file)->blocks()) response->set_blocks(*blocks);
  co_return Status();
}

Task<Result<pb::SetVersionResponse>> Service::SetVersion(const pb::SetVersionRequest& message, SyncBarrier* barrier) {
  pb::SetVersionResponse response;
  if (message.new_version() == 0) co_return Fail(ErrorCode::kInvalidArgument, "version 0 is invalid");
  auto replica = node_.store->Find(ChunkId{message.chunk()}, InstanceId{message.instance()});
  if (replica) {
    Status loaded = co_await EnsureLoaded(replica);
    if (!loaded) co_return Fail(std::move(loaded).error());
  }
  if (!replica || replica->Is(Standing::kUnwritten)) {
    // This server has no data of the chunk. If it has no replica at all and the request names a source, create the
    // replica as a copy of the source.
    if (replica || message.source().empty())
      co_return Fail(ErrorCode::kNoReplica, "this server has no replica of the chunk");
    pb::ReplicateRequest copy;
    copy.set_chunk(message.chunk());
    copy.set_version(message.new_version());
    copy.set_instance(message.instance());
    copy.set_source(message.source());
    copy.set_source_instance(message.source_instance());
    *copy.mutable_others() = message.others();
    *copy.mutable_lost_blocks() = message.lost_blocks();
    Result<pb::ReplicateResponse> copied = co_await MakeCopy(copy, barrier);
    if (!copied) co_return Fail(std::move(copied).error());
    co_return response;
  }
  if (replica->disk.read_only()) co_return Fail(ErrorCode::kReadOnly, replica->disk.path() + " is read-only");
  CO_TRY_ASSIGN(const bool due, replica->BeginRaise(ChunkVersion{message.new_version()}));
  if (!due) co_return response;
  co_await WaitIdle(replica);
  Status raised = co_await RaiseVersion(replica, message, &response, barrier);
  replica->EndRaise();
  if (!raised) co_return Fail(std::move(raised).error());
  co_return response;
}

}  // namespace shoal

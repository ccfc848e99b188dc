// REPLICATE: makes a new replica as a copy of another server's, or of a shared chunk's.
#include <fmt/format.h>

#include "chunkserver/ops/copy.h"
#include "chunkserver/ops/new_copy.h"
#include "chunkserver/ops/service.h"
#include "common/base/fault_point.h"
#include "common/base/log.h"

namespace shoal {
namespace {

constexpr int kRounds = 3;  // a source that is written meanwhile is compared again

// Repairs and moves may fall behind the chunk's writers. For the copies of a recovery, those writers wait.
DiskQueue::Priority PriorityOf(const pb::ReplicateRequest& message) {
  return message.take_behind() ? DiskQueue::Priority::kBackground : DiskQueue::Priority::kClient;
}

}  // namespace

Task<Status> Service::FillCopy(const pb::ReplicateRequest& message, std::shared_ptr<Replica> copy,
                               pb::ReplicateResponse* done) {
  ChunkVersion version{message.version()};
  std::vector<pb::Replica> from(message.others().begin(), message.others().end());
  from.emplace(from.begin());
  from[0].set_address(message.source());
  from[0].set_instance(message.source_instance());
  // The first whose table can be read is the source; damaged blocks come from the others.
  CopySource source{nullptr, copy->chunk, version, {}};
  const bool of_shared = message.source_chunk() != 0;
  if (of_shared) source = {nullptr, ChunkId(message.source_chunk()), ChunkVersion(message.source_version()), {}};
  Result<SourceTable> table = Fail(ErrorCode::kChainFailed, "no source");
  for (size_t i = 0; i < from.size() && !table; ++i) {
    source.instance = InstanceId{from[i].instance()};
    source.connection = nullptr;
    if (of_shared) source.own = {this, node_.store->Find(source.chunk, source.instance)};
    if (!source.own.replica) {
      std::string address = from[i].address();
      auto connection = co_await peers_.Get(address, 0, 5s);
      if (!connection) {
        table = Fail(connection.error().code, address + ": " + connection.error().message);
        continue;
      }
      source.connection = *connection;
    }
    table = co_await FetchTable(source);
    if (table) from.erase(from.begin() + static_cast<ptrdiff_t>(i));
  }
  auto is_own = [&](const pb::Replica& r) {
    return node_.store->Find(source.chunk, InstanceId{r.instance()}) != nullptr;
  };
  if (of_shared) std::erase_if(from, is_own);
  OtherReplicas others{std::move(from), 0};
  Copying copying(loop_, node_, peers_, source, std::move(others), copy, copy->file, message.max_bytes_per_second(),
                  PriorityOf(message));
  const std::set<uint32_t> lost(message.lost_blocks().begin(), message.lost_blocks().end());
  for (int round = 0; table && round < kRounds; ++round) {
    CO_TRY(co_await copying.Level(*table, false, lost));
    done->set_bytes(copying.bytes());
    Result<SourceTable> after = co_await FetchTable(source);
    if (of_shared && after && after->entries == table->entries) {
      std::lock_guard lock(copy->mutex);
      copy->order.Start(version);
      co_return Status();
    }
    bool quiet =
        !of_shared && after && after->known && after->applied == table->applied && after->numbering == table->numbering;
    if (quiet) {
      std::lock_guard lock(copy->mutex);
      copy->order.StartAt(version, after->numbering, after->applied);
      co_return Status();
    }
    if (after && !after->known && after->entries == table->entries) co_return Status();
    table = std::move(after);
  }
  if (!table) co_return Fail(table.error().code, "the source's table: " + table.error().message);
  if (!message.take_behind()) co_return Fail(ErrorCode::kNotReady, "the source is being written");
  done->set_behind(true);  // its place in the order stays unknown
  co_return Status();
}

Task<Result<pb::ReplicateResponse>> Service::MakeCopy(const pb::ReplicateRequest& message) {
  ChunkId chunk{message.chunk()};
  InstanceId instance{message.instance()};
  ChunkVersion version{message.version()};
  if (!chunk || !instance || !version)
    co_return Fail(ErrorCode::kInvalidArgument, "the request must name a chunk, version and instance");
  Result<Disk*> disk = node_.store->ChooseDisk(0, UseReserve::kHalf, chunk);
  if (!disk) co_return Fail(std::move(disk).error());
  auto [making, fresh] = copying_.emplace(std::pair(chunk, instance), false);
  if (!fresh) co_return Fail(ErrorCode::kNotReady, "the copy is already being made");

  const ReplicaHeader header{chunk, instance, version, node_.store->cluster()};
  const Result<std::shared_ptr<Replica>> copy = co_await BeginCopy(loop_, **disk, header, PriorityOf(message));
  Status ok = copy ? Status() : Fail(copy.error());
  pb::ReplicateResponse done;
  if (ok) ok = co_await FillCopy(message, *copy, &done);
  if (ok && making->second) ok = Fail(ErrorCode::kCancelled, "the copy is no longer needed");
  if (ok) {
    FAULT_POINT("copy:filled");
    ok = co_await PublishCopy(loop_, *node_.store, *copy);
  }
  if (copy && !ok) co_await DiscardCopy(loop_, *copy);
  copying_.erase(making);
  CO_TRY(std::move(ok));
  FAULT_POINT("copy:published");
  LogInfo("copied chunk {:016x} version {} from {}: {} bytes", chunk.value, version.value, message.source(),
          done.bytes());
  co_return done;
}

Task<Result<pb::ReplicateResponse>> Service::Replicate(const pb::ReplicateRequest& message) {
  pb::ReplicateResponse response;
  auto replica = node_.store->Find(ChunkId{message.chunk()}, InstanceId{message.instance()});
  if (replica) {
    // Sent again after it was done: what is there may be in use already, and is left as it is.
    Status loaded = co_await EnsureLoaded(replica);
    if (!loaded) co_return Fail(std::move(loaded).error());
    CO_TRY(replica->CheckWhole());
    std::lock_guard lock(replica->mutex);
    if (replica->bad) co_return Fail(*replica->bad);
    response.set_behind(!replica->order.known());
    if (replica->exists && replica->version.value == message.version()) co_return response;
    co_return Fail(ErrorCode::kVersionMismatch,
                   fmt::format("this server already has version {} of the chunk", replica->version.value));
  }
  co_return co_await MakeCopy(message);
}

}  // namespace shoal

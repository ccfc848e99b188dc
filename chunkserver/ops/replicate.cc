// REPLICATE: makes a new replica as a copy of another server's, or of a shared chunk's.
#include <fmt/format.h>

#include "chunkserver/disk/disk_error.h"
#include "chunkserver/ops/copy.h"
#include "chunkserver/ops/service.h"
#include "common/base/fault_point.h"
#include "common/base/log.h"

namespace shoal {
namespace {

constexpr int kRounds = 3;  // a source that is written meanwhile is compared again

// On a disk thread: an empty replica in the disk's directory for copies.
Result<std::shared_ptr<ReplicaFile>> MakeTemporary(Disk& disk, const ReplicaHeader& header) {
  std::string path = disk.TemporaryPath(header.chunk, header.instance);
  if (Status gone = disk.files().Unlink(path); !gone && gone.error().code != ErrorCode::kNotFound)
    return Fail(DiskError(gone.error()));
  TRY_ASSIGN(auto file, OfDisk(disk.files().Open(path, Files::Mode::kCreate)));
  TRY_ASSIGN(auto formatted, ReplicaFile::Format(std::move(file), header, disk.run()));
  disk.AddUsed(ReplicaFile::kFormatBytes);
  return std::shared_ptr<ReplicaFile>(std::move(formatted));
}

// Repairs and moves may fall behind the chunk's writers. For the copies of a recovery, those writers wait.
DiskQueue::Priority PriorityOf(const pb::ReplicateRequest& message) {
  return message.take_behind() ? DiskQueue::Priority::kBackground : DiskQueue::Priority::kClient;
}

// On a disk thread: a small copy goes into a pack, durably. False: it needs a file of its own.
Result<bool> PackCopy(ReplicaStore& store, Replica& copy) {
  TRY_ASSIGN(const std::vector<uint64_t> table, copy.file->ReadTable());
  auto blocks = static_cast<uint32_t>(table.size());
  while (blocks > 0 && table[blocks - 1] == 0) --blocks;
  if (!store.IsSmall(blocks)) return false;
  Disk& disk = copy.disk;
  TRY_ASSIGN(const bool packed, OfDisk(disk.packs().Import({copy.chunk, copy.instance}, copy.file->file(), blocks)));
  if (!packed) return false;
  (void)disk.files().Unlink(disk.TemporaryPath(copy.chunk, copy.instance));  // else by the next start
  disk.AddUsed(int64_t{kSlotBytes} - int64_t{ReplicaFile::kFormatBytes});
  return true;
}

// On a disk thread: synced, then under its name, then the name synced.
Status Publish(ReplicaStore& store, const std::shared_ptr<Replica>& copy) {
  Disk& disk = copy->disk;
  TRY_ASSIGN(const bool packed, PackCopy(store, *copy));
  if (!packed) {
    const std::string path = disk.ReplicaPath(copy->chunk, copy->instance);
    TRY(copy->file->Sync(0));
    TRY(OfDisk(disk.files().Rename(disk.TemporaryPath(copy->chunk, copy->instance), path)));
    TRY(OfDisk(disk.files().SyncDirectory(disk.ReplicaDirectory(copy->chunk))));
  }
  // Opened again under the name, as it would be by anybody else.
  TRY_ASSIGN(auto file, OfDisk(disk.OpenReplica(copy->chunk, copy->instance, true)));
  TRY_ASSIGN(auto loaded, ReplicaFile::Load(std::move(file), copy->chunk, copy->instance, store.cluster(), disk.run()));
  if (!packed) {  // the rename alone would make it look as if somebody else had put it there (History::WasReplaced)
    Page header;
    loaded->header().Encode(header);
    (void)loaded->file().Write(0, header);
  }
  {
    std::lock_guard lock(copy->mutex);
    copy->file = nullptr;
    copy->exists = true;
    copy->name_synced = true;
  }
  return store.Add(copy, std::move(loaded));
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

// The file of a copy that failed, and its space.
Task<void> Service::Discard(std::shared_ptr<Replica> copy) {
  Disk& disk = copy->disk;
  OnQueue clean(loop_, disk.work().For(copy->chunk), [&]() -> Status {
    if (copy->file) {
      if (auto bytes = copy->file->file().AllocatedBytes()) disk.AddUsed(-static_cast<int64_t>(*bytes));
    }
    return disk.files().Unlink(disk.TemporaryPath(copy->chunk, copy->instance));
  });
  Status cleaned = co_await clean;
  if (!cleaned && cleaned.error().code != ErrorCode::kNotFound) LogWarning("{}", cleaned.error().message);
}

Task<Result<pb::ReplicateResponse>> Service::MakeCopy(const pb::ReplicateRequest& message) {
  ChunkId chunk{message.chunk()};
  InstanceId instance{message.instance()};
  ChunkVersion version{message.version()};
  if (!chunk || !instance || !version)
    co_return Fail(ErrorCode::kInvalidArgument, "the request must name a chunk, version and instance");
  Result<Disk*> disk = node_.store->ChooseDisk(0, true);
  if (!disk) co_return Fail(std::move(disk).error());
  auto [making, fresh] = copying_.emplace(std::pair(chunk, instance), false);
  if (!fresh) co_return Fail(ErrorCode::kNotReady, "the copy is already being made");

  auto copy = std::make_shared<Replica>(chunk, instance, **disk);
  copy->exists = false;  // until it is published
  ReplicaHeader header{chunk, instance, version, node_.store->cluster()};
  OnQueue make(loop_, (*disk)->work().For(chunk, PriorityOf(message)), [&] { return MakeTemporary(**disk, header); });
  Result<std::shared_ptr<ReplicaFile>> file = co_await make;
  Status ok;
  pb::ReplicateResponse done;
  if (file) {
    copy->version = version;
    copy->file = *file;
    ok = co_await FillCopy(message, copy, &done);
  } else {
    ok = Fail(file.error());
    (*disk)->Note(ok.error());
  }
  if (ok && making->second) ok = Fail(ErrorCode::kCancelled, "the copy is no longer needed");
  if (ok) {
    FAULT_POINT("copy:filled");
    ReplicaStore& store = *node_.store;
    OnQueue publish(loop_, (*disk)->syncs(), [&] { return Publish(store, copy); });
    ok = co_await publish;
    if (!ok) (*disk)->Note(ok.error());
  }
  copying_.erase(making);
  if (!ok) {
    co_await Discard(copy);
    co_return Fail(std::move(ok).error());
  }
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

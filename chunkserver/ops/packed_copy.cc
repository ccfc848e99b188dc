#include "chunkserver/ops/packed_copy.h"

#include "chunkserver/disk/disk_error.h"
#include "common/base/fault_point.h"
#include "common/erasure/stripe.h"

namespace shoal {
namespace {

// Writes the replica's data into a pack file. A restart ignores these blocks until the replica's slot (its metadata) is
// written too. This, WritePackedSlot and AddPacked run on a disk thread.
Result<std::unique_ptr<DiskFile>> WritePackedBlocks(Replica& copy, const Buffer& data) {
  Packs& packs = copy.disk.packs();
  TRY_ASSIGN(std::unique_ptr<DiskFile> file,
             packs.Create(copy.name(), static_cast<uint32_t>(data.size() / kBlockSize)));
  if (Status written = file->Write(kDataOffset, {data.data(), data.size()}); !written) {
    (void)packs.Remove(copy.name());
    return Fail(std::move(written).error());
  }
  return file;
}

Status WritePackedSlot(DiskFile& file, const ReplicaFile::Head& head) {
  TRY(file.SyncData());
  TRY(file.Write(0, {head[0].data(), sizeof head}));
  FAULT_POINT("copy:slot-written");
  return {};
}

Status AddPacked(ReplicaStore& store, const std::shared_ptr<Replica>& copy, std::unique_ptr<DiskFile> file) {
  TRY(OfDisk(file->SyncData()));
  TRY_ASSIGN(auto loaded,
             ReplicaFile::Load(std::move(file), copy->chunk, copy->instance, store.cluster(), copy->disk.run()));
  return store.Add(copy, std::move(loaded));
}

}  // namespace

Result<std::optional<PackedCopy>> ReadIfPackable(const ReplicaStore& store, Replica& copy) {
  if (copy.part) return std::nullopt;  // a pack's slot has no room for an erasure-coded part's label
  TRY_ASSIGN(const std::vector<uint64_t> table, copy.file()->ReadShortTable());
  const auto blocks = static_cast<uint32_t>(TrimTable(table).size());
  if (!store.IsSmall(blocks)) return std::nullopt;
  PackedCopy packed{.head = {}, .data = Buffer::Zeros(size_t{blocks} * kBlockSize)};
  TRY(OfDisk(copy.file()->file().Read(0, {packed.head[0].data(), sizeof packed.head})));
  Slot trial{.blocks = static_cast<uint16_t>(blocks)};
  for (size_t i = 0; i < packed.head.size(); ++i) {
    if (!trial.Take(i * sizeof(Page), packed.head[i])) return std::nullopt;
  }
  TRY(OfDisk(copy.file()->file().Read(kDataOffset, {packed.data.mutable_data(), packed.data.size()})));
  return packed;
}

Task<Status> PublishPacked(EventLoop& loop, ReplicaStore& store, std::shared_ptr<Replica> copy,
                           const PackedCopy* content, SyncBarrier* barrier) {
  Disk& disk = copy->disk;
  OnQueue write_blocks(loop, disk.syncs(), [&] { return OfDisk(WritePackedBlocks(*copy, content->data)); });
  Result<std::unique_ptr<DiskFile>> file = co_await write_blocks;
  Status done;
  if (!file) done = Fail(file.error());
  auto or_remove = [&](Status status) {
    if (!status && !store.Has(disk, copy->chunk, copy->instance)) (void)disk.packs().Remove(copy->name());
    return status;
  };
  if (done) {
    co_await SyncBarrier::Wait(barrier);
    OnQueue write_slot(loop, disk.syncs(), [&] { return or_remove(OfDisk(WritePackedSlot(**file, content->head))); });
    done = co_await write_slot;
  }
  if (done) {
    co_await SyncBarrier::Wait(barrier);
    OnQueue add(loop, disk.syncs(), [&] { return or_remove(AddPacked(store, copy, std::move(*file))); });
    done = co_await add;
  }
  if (!done) disk.Note(done.error());
  co_return done;
}

}  // namespace shoal

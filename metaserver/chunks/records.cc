#include "metaserver/chunks/records.h"

#include "metaserver/chunks/kept.h"
#include "metaserver/chunks/retired.h"
#include "metaserver/chunks/unsynced_end.h"
#include "metaserver/db/backup_marks.h"
#include "metaserver/events/journal.h"
#include "metaserver/namespace/versions.h"
#include "metaserver/namespace/viewers.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/registry/room.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

void ChunkRecords::PutDrop(View& view, ChunkId chunk, const pb::ReplicaRecord& replica, uint32_t version,
                           bool was_member, bool for_backup) {
  ServerId server(replica.server());
  if (!servers_.registry().Find(server)) return;  // the server was removed from the cluster
  auto* drop = view.Put<pb::DropRecord>(DropKey(server, chunk, InstanceId(replica.instance())));
  drop->set_server(replica.server());
  drop->set_chunk(chunk.value);
  drop->set_instance(replica.instance());
  drop->set_version(version);
  drop->set_since_ns(view.now_ns());
  drop->set_was_member(was_member);
  drop->set_for_backup(for_backup);
  view.OnApplied([this, server](TxnId) { listener_.DropOrdered(server); });
}

void ChunkRecords::PutWork(View& view, ChunkId chunk) {
  auto* work = view.Put<pb::WorkRecord>(WorkKey(chunk));
  work->set_kind(1);
  work->set_since_ns(view.now_ns());
  view.OnApplied([this, chunk](TxnId) { listener_.RepairOrdered(chunk); });
}

void ChunkRecords::SetReplicas(View& view, ChunkId chunk, pb::ChunkRecord* record,
                               const std::vector<pb::ReplicaRecord>& replicas, bool has_data) {
  Reindex(view, chunk, record, replicas, has_data || record->written());
  record->clear_coding();
  record->clear_parts();
  record->mutable_replicas()->Assign(replicas.begin(), replicas.end());
}

void ChunkRecords::SetParts(View& view, ChunkId chunk, pb::ChunkRecord* record, const pb::Coding& coding,
                            std::vector<pb::ReplicaRecord> parts) {
  std::ranges::sort(parts, {}, &pb::ReplicaRecord::part);
  Reindex(view, chunk, record, parts, record->written());
  record->clear_replicas();
  *record->mutable_coding() = coding;
  record->mutable_parts()->Assign(parts.begin(), parts.end());
}

void ChunkRecords::SetLostBlocks(View& view, ChunkId chunk, pb::ChunkRecord* record, std::span<const uint32_t> blocks) {
  if (blocks.empty() != record->lost_blocks().empty()) PutWork(view, chunk);
  record->mutable_lost_blocks()->Assign(blocks.begin(), blocks.end());
}

void ChunkRecords::Retire(View& view, ChunkId chunk, pb::ChunkRecord* record, pb::ReplicaRecord piece, bool has_data) {
  const ServerId server(piece.server());
  view.Delete(ByServerKey(server, chunk));
  PutDrop(view, chunk, piece, record->version(), true);
  view.OnApplied([this, chunk, server, what = piece.part() ? "part" : "copy"](TxnId) {
    journal_.Note({.kind = EventKind::kDropped,
                   .text = fmt::format(
                       "chunk {:016x}: the {} on {} is no longer used, and is deleted once enough others are whole",
                       chunk.value, what, servers_.NameOf(server.value)),
                   .chunk = chunk,
                   .server = server,
                   .cause = journal_.About(chunk)});
  });
  piece.set_lagging_version(ExpectedVersion(*record, piece));
  piece.set_absent(servers_.IsDead(server.value));
  if (has_data && servers_.registry().Find(server)) AddRetired(record, std::move(piece));
}

void ChunkRecords::Reindex(View& view, ChunkId chunk, pb::ChunkRecord* record,
                           const std::vector<pb::ReplicaRecord>& pieces, bool has_data) {
  for (const pb::ReplicaRecord& r : pieces) {
    const InstanceId instance(r.instance());
    if (!FindRetired(*record, instance)) continue;
    RemoveRetired(record, instance);
    view.Delete(DropKey(ServerId(r.server()), chunk, instance));
    view.Delete(UnknownKey(ServerId(r.server()), chunk, instance));
  }
  for (const pb::ReplicaRecord& before : PiecesOf(*record)) {
    bool stays = std::any_of(pieces.begin(), pieces.end(), [&](const pb::ReplicaRecord& r) {
      return r.server() == before.server() && r.instance() == before.instance();
    });
    if (!stays) Retire(view, chunk, record, before, has_data);
  }
  for (const pb::ReplicaRecord& r : pieces) {
    auto* by_server = view.Put<pb::ByServerRecord>(ByServerKey(ServerId(r.server()), chunk));
    by_server->set_instance(r.instance());
    by_server->set_version(record->version());
  }
}

Status ChunkRecords::DropReference(View& view, ChunkId chunk) {
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
  if (!record) return {};
  if (record->references() > 1) {
    view.MutableChunk(chunk)->set_references(record->references() - 1);
    return {};
  }
  const bool in_backup = record->written() && chunk.value <= backups_.cluster;
  uint64_t held = 0;
  for (const pb::ReplicaRecord& replica : PiecesOf(*record)) {
    view.Delete(ByServerKey(ServerId(replica.server()), chunk));
    if (record->keep_until_ns() > std::min(view.now_ns(), backups_.cluster_ns)) {
      KeepForBackups(view, chunk, *record, replica);
      if (IsShortOfRoom(servers_.registry().Find(ServerId(replica.server()))))
        view.OnApplied([this](TxnId) { listener_.RoomNeeded(); });
    } else {
      PutDrop(view, chunk, replica, record->version(), false, in_backup);
      if (in_backup) held += HeldBytes(*record) / std::max(record->coding().k(), 1u);
    }
  }
  if (held > 0) view.OnApplied([this, now = view.now_ns(), held](TxnId) { listener_.DropsHeld(now, held); });
  view.Delete(ChunkKey(chunk));
  view.OnApplied([this, chunk](TxnId) {
    damage_.lost_blocks.erase(chunk);
    damage_.outdated.erase(chunk);
    damage_.mixed.erase(chunk);
  });
  return {};
}

Status ChunkRecords::DropExtent(View& view, InodeId id, uint64_t index) {
  TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(id, index));
  if (!extent) return {};
  ChunkId chunk(extent->chunk());
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  const bool written = record && record->written();
  const uint64_t counted = written && record->has_blocks(), blocks = written ? record->blocks() : 0;
  if (record) {
    if (record->references() > 0) view.Delete(BackrefKey(chunk, id, index));
    TRY_ASSIGN(const bool kept, IsKeptBySnapshot(view, id, *extent));
    if (!kept) {
      TRY(DropReference(view, chunk));
    } else if (record->references() == 0) {
      // A snapshot's copy of the extent still uses the chunk, so count that reference. (An unshared chunk's count is
      // 0.)
      view.MutableChunk(chunk)->set_references(1);
    }
  }
  view.Delete(ExtentKey(id, index));
  if (inode) {
    auto* changed = view.MutableInode(id);
    if (written) MakeSizeFirm(changed);
    if (changed->extents()) changed->set_extents(changed->extents() - 1);
    if (written && changed->written_chunks()) changed->set_written_chunks(changed->written_chunks() - 1);
    changed->set_counted_chunks(changed->counted_chunks() - std::min(changed->counted_chunks(), counted));
    changed->set_blocks(changed->blocks() - std::min(changed->blocks(), blocks));
  }
  return {};
}

Task<Status> VisitNextChunks(Driver& driver, Pages& pages,
                             FunctionRef<void(const Key&, const pb::ChunkRecord&)> visit) {
  CO_TRY_ASSIGN(const Pages::Records page, co_await pages.Next());
  auto op = [&](View& view) -> Status {
    for (const ScannedRecord& one : page) view.Want<pb::ChunkRecord>(ChunkKey(ChunkId(one.key.number(1))));
    // Read all records before visiting any: a cache miss restarts this operation, which would repeat the visits.
    std::vector<const pb::ChunkRecord*> records;
    for (const ScannedRecord& one : page) {
      TRY_ASSIGN(records.emplace_back(), view.GetChunk(ChunkId(one.key.number(1))));
    }
    for (size_t i = 0; i < page.size(); ++i) {
      if (records[i]) visit(page[i].key, *records[i]);
    }
    return {};
  };
  CO_TRY(co_await driver.Execute(op));
  co_return Status();
}

void PutWrittenExtent(View& view, InodeId id, uint64_t index, ChunkId chunk, const pb::ChunkRecord& record) {
  view.Put<pb::ExtentRecord>(ExtentKey(id, index))->set_chunk(chunk.value);
  pb::InodeRecord* inode = view.MutableInode(id);
  inode->set_extents(inode->extents() + 1);
  inode->set_written_chunks(inode->written_chunks() + 1);
  inode->set_counted_chunks(inode->counted_chunks() + record.has_blocks());
  inode->set_blocks(inode->blocks() + record.blocks());
}

void NoteChanged(View& view, ChunkId chunk, const pb::ChunkRecord& record) {
  const std::chrono::nanoseconds age(view.now_ns() - std::max(record.changed_ns(), record.created_ns()));
  if (age >= std::chrono::minutes(1) || record.changed_ns() == kDeclaredCold)
    view.MutableChunk(chunk)->set_changed_ns(view.now_ns());
}

void DeclareCold(pb::ChunkRecord* record) {
  if (!record->retired().empty() && record->retired_changed_ns() == record->changed_ns())
    record->set_retired_changed_ns(kDeclaredCold);
  record->set_changed_ns(kDeclaredCold);
}

Status MarkUnwritten(View& view, ChunkId chunk) {
  TRY(CountBlocks(view, chunk, std::nullopt));
  pb::ChunkRecord* record = view.MutableChunk(chunk);
  record->set_written(false);
  const InodeId file(record->inode());
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(file));
  if (inode) view.MutableInode(file)->set_written_chunks(inode->written_chunks() - 1);
  return {};
}

Status CountBlocks(View& view, ChunkId id, std::optional<uint32_t> blocks) {
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(id));
  if (!record || !record->written() || record->references() > 0) return {};
  const std::optional<uint32_t> before = record->has_blocks() ? std::optional(record->blocks()) : std::nullopt;
  if (before == blocks) return {};
  const InodeId file(record->inode());
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(file));
  pb::ChunkRecord* chunk = view.MutableChunk(id);
  chunk->clear_blocks();
  if (blocks) chunk->set_blocks(*blocks);
  if (!inode) return {};
  pb::InodeRecord* changed = view.MutableInode(file);
  changed->set_counted_chunks(changed->counted_chunks() + blocks.has_value() - before.has_value());
  changed->set_blocks(changed->blocks() + blocks.value_or(0) - before.value_or(0));
  return {};
}

}  // namespace shoal::meta

// Changes to chunk records that several components of the metaserver share.
#pragma once

#include <algorithm>
#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "metaserver/db/scans.h"
#include "metaserver/namespace/storage.h"
#include "metaserver/txn/file_system.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

class Chunkservers;
class Driver;
class Journal;
struct BackupMarks;
struct KnownDamage;

// Changes a chunk's record together with the index of chunks by server and the stored orders to delete replicas, so
// that the three stay consistent. All methods run inside a metadata operation, and make their changes through its View.
// Owned by ChunkService; runs on the namespace thread.
class ChunkRecords {
 public:
  // Is notified of the background work that an operation has recorded, once the operation's changes are applied.
  class Listener {
   public:
    virtual void DropOrdered(ServerId server) = 0;
    virtual void RepairOrdered(ChunkId chunk) = 0;
    // Reports that a server is short of space while it keeps deleted chunks that a metadata backup may refer to, so
    // some of those may have to be deleted early.
    virtual void RoomNeeded() = 0;
    // Reports that `bytes` of replicas will not be deleted until the metadata has been backed up to the chunkservers
    // again, because the current backup may refer to them (see HeldDrops).
    virtual void DropsHeld(int64_t since_ns, uint64_t bytes) = 0;

   protected:
    ~Listener() = default;
  };

  ChunkRecords(Journal& journal, const Chunkservers& servers, KnownDamage& damage, const BackupMarks& backups,
               Listener& listener)
      : journal_(journal), servers_(servers), damage_(damage), backups_(backups), listener_(listener) {}

  // Replaces the chunk's replicas or erasure-coded parts with `replicas`, and updates the index by server. Those that
  // leave the record are scheduled for deletion (retired.h). `record` must be the view's mutable record, with its
  // version already set. Pass `has_data` if the replicas are known to have data, which the record learns only when
  // their first writer commits.
  void SetReplicas(View& view, ChunkId chunk, pb::ChunkRecord* record, const std::vector<pb::ReplicaRecord>& replicas,
                   bool has_data = false);
  // Replaces the chunk's replicas or parts with the erasure-coded `parts`. Updates the index and schedules deletions as
  // SetReplicas does, and has the same requirements.
  void SetParts(View& view, ChunkId chunk, pb::ChunkRecord* record, const pb::Coding& coding,
                std::vector<pb::ReplicaRecord> parts);
  // Records the blocks of the chunk that have no intact copy anywhere. The chunk keeps a WorkRecord for as long as it
  // has such blocks, so that the metaserver finds them after a restart.
  void SetLostBlocks(View& view, ChunkId chunk, pb::ChunkRecord* record, std::span<const uint32_t> blocks);
  // Stores a WorkRecord, which tells the repairer that the chunk may lack copies.
  void PutWork(View& view, ChunkId chunk);
  // Stores an order to delete one replica, which is carried out once the order is durable. `was_member`: the replica
  // was excluded from a chunk that still exists, so its file is kept while the chunk may need it (retention.h).
  // `for_backup`: the current metadata backup on the chunkservers may refer to the replica, so the deletion waits for
  // the next backup.
  void PutDrop(View& view, ChunkId chunk, const pb::ReplicaRecord& replica, uint32_t version, bool was_member = false,
               bool for_backup = false);
  // Deletes extent `index` of file `id`, if it exists, and releases its chunk unless a snapshot still needs it.
  // Implements ChunkHooks::DropExtent.
  Status DropExtent(View& view, InodeId id, uint64_t index);
  // Removes one extent's reference to the chunk. Deletes the chunk if that was the last reference.
  Status DropReference(View& view, ChunkId chunk);

 private:
  void Retire(View& view, ChunkId chunk, pb::ChunkRecord* record, pb::ReplicaRecord piece, bool has_data);
  void Reindex(View& view, ChunkId chunk, pb::ChunkRecord* record, const std::vector<pb::ReplicaRecord>& pieces,
               bool has_data);

  Journal& journal_;
  const Chunkservers& servers_;
  KnownDamage& damage_;
  const BackupMarks& backups_;
  Listener& listener_;
};

// Reads the next page of (server, chunk) keys from `pages`, and calls `visit` once for each key whose chunk exists. All
// records of the page are seen as of one instant. Returns the database's errors.
Task<Status> VisitNextChunks(Driver& driver, Pages& pages, FunctionRef<void(const Key&, const pb::ChunkRecord&)> visit);

// Makes `chunk`, which has data, the extent `index` of file `id`, where the file had a hole. Updates the inode's counts
// of extents and blocks. Runs inside an operation, which must have read the inode.
void PutWrittenExtent(View& view, InodeId id, uint64_t index, ChunkId chunk, const pb::ChunkRecord& record);
// Stores how many of the chunk's blocks have data, as a chunkserver has reported, in the chunk's record and in its
// file's total. nullopt means unknown. Does nothing for a chunk that was never written or is shared. Runs inside an
// operation.
Status CountBlocks(View& view, ChunkId chunk, std::optional<uint32_t> blocks);
// Records that a chunk of one file has lost all its data, and reads as zeros again. Runs inside an operation.
Status MarkUnwritten(View& view, ChunkId chunk);
// Sets the chunk's time of last write to now. To save writes, the record is updated at most once a minute. Runs inside
// an operation.
void NoteChanged(View& view, ChunkId chunk, const pb::ChunkRecord& record);
// Makes storage policies treat the chunk as cold (not written for long) until its next write, by setting its time of
// last write to a special value. Also updates the copy of that time that is kept for replicas awaiting deletion, so
// that the change does not look like a write that they have missed.
void DeclareCold(pb::ChunkRecord* record);

// Returns whether the file predates the last restore of the metadata, and its chunks may still hold bytes beyond its
// size that were written after the backup.
inline bool HasOldTail(const Life& life, InodeId id, const pb::InodeRecord& inode) {
  return IsOfBefore(life, id.value) && inode.cut_incarnation() < life.restored_incarnation;
}
// Fails if the chunk waits for the operator's consent after a restore; see MixedFiles.
inline Status CheckUnmixed(const pb::ChunkRecord* record) {
  if (!record || !record->mixed()) return {};
  return Fail(ErrorCode::kIo, "the file was overwritten after the backup that was restored; see 'shoal health'");
}
// Returns the number above which a metaserver assigns chunk versions after a restore from a backup, so that they exceed
// all versions assigned before the restore. Returns 0 if there was no restore.
inline uint32_t VersionFloor(const Life& life) {
  return life.restored_incarnation > 1 ? (life.restored_incarnation - 1) << 16 : 0;
}

}  // namespace shoal::meta

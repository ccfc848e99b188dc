// The changes to the records of chunks that several parts make.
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

// Keeps a chunk's record, the index by server and the orders to drop in step. All methods are parts of operations, and
// follow View's rules. Namespace thread; owner: ChunkService.
class ChunkRecords {
 public:
  // Told of the work that a batch has recorded, when it is applied.
  class Listener {
   public:
    virtual void DropOrdered(ServerId server) = 0;
    virtual void RepairOrdered(ChunkId chunk) = 0;
    virtual void RoomNeeded() = 0;                                 // on a server that keeps pieces for backups
    virtual void DropsHeld(int64_t since_ns, uint64_t bytes) = 0;  // see HeldDrops

   protected:
    ~Listener() = default;
  };

  ChunkRecords(Journal& journal, const Chunkservers& servers, KnownDamage& damage, const BackupMarks& backups,
               Listener& listener)
      : journal_(journal), servers_(servers), damage_(damage), backups_(backups), listener_(listener) {}

  // Makes the list of replicas what `replicas` says: their by-server keys are written, those that go are retired
  // (retired.h). `record` is the mutable one; its version must be set before.
  void SetReplicas(View& view, ChunkId chunk, pb::ChunkRecord* record, const std::vector<pb::ReplicaRecord>& replicas);
  // The same for parts. Either call ends the other form.
  void SetParts(View& view, ChunkId chunk, pb::ChunkRecord* record, const pb::Coding& coding,
                std::vector<pb::ReplicaRecord> parts);
  // Records which blocks are good nowhere. The chunk's record of work stays as long as there are any, so that a
  // restart finds them.
  void SetLostBlocks(View& view, ChunkId chunk, pb::ChunkRecord* record, std::span<const uint32_t> blocks);
  // Notes that a chunk is short of copies, for the repairer.
  void PutWork(View& view, ChunkId chunk);
  // An order to drop one replica, to be carried out when it is durable. `was_member`: its chunk may miss it
  // (DropRecord).
  void PutDrop(View& view, ChunkId chunk, const pb::ReplicaRecord& replica, uint32_t version, bool was_member = false,
               bool for_backup = false);
  // See ChunkHooks::DropExtent.
  Status DropExtent(View& view, InodeId id, uint64_t index);
  // An extent names the chunk no longer. It goes with the last one.
  Status DropReference(View& view, ChunkId chunk);

 private:
  void Retire(View& view, ChunkId chunk, pb::ChunkRecord* record, pb::ReplicaRecord piece);
  void Reindex(View& view, ChunkId chunk, pb::ChunkRecord* record, const std::vector<pb::ReplicaRecord>& pieces);

  Journal& journal_;
  const Chunkservers& servers_;
  KnownDamage& damage_;
  const BackupMarks& backups_;
  Listener& listener_;
};

// Reads the next page of keys that name a server and a chunk, and visits those of the chunks that exist: each once, and
// all at one instant. Errors: those of the database.
Task<Status> VisitNextChunks(Driver& driver, Pages& pages, FunctionRef<void(const Key&, const pb::ChunkRecord&)> visit);

// Parts of operations.
// Fills a hole of a file, which was read, with a chunk that has data.
void PutWrittenExtent(View& view, InodeId id, uint64_t index, ChunkId chunk, const pb::ChunkRecord& record);
// How many blocks of the chunk have data, as a server has told (nothing: that is not known), in its record and its
// file's. One that is only allocated is not counted, and a shared one keeps its count.
Status CountBlocks(View& view, ChunkId chunk, std::optional<uint32_t> blocks);
// The chunk is written now. Its record is rewritten for that at most once a minute.
void NoteChanged(View& view, ChunkId chunk, const pb::ChunkRecord& record);
// The chunk counts as cold from now on. That is no write, so its retired replicas stay current.
void DeclareCold(pb::ChunkRecord* record);

// A file of before a restore may have bytes behind its end that were written after the backup.
inline bool HasOldTail(const Life& life, InodeId id, const pb::InodeRecord& inode) {
  return IsOfBefore(life, id.value) && inode.cut_incarnation() < life.restored_incarnation;
}
// Versions that a restored metaserver gives lie above this one, and so above all that were given before.
inline uint32_t VersionFloor(const Life& life) {
  return life.restored_incarnation > 1 ? (life.restored_incarnation - 1) << 16 : 0;
}

}  // namespace shoal::meta

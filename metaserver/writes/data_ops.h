// What clients ask about the data of files: GET_EXTENTS, FIND_EXTENT, GRANT_WRITE, COMMIT_WRITE, FSYNC, REPORT_REPLICA,
// FALLOCATE.
#pragma once

#include "common/proto/meta.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/choices.h"
#include "metaserver/registry/server_picker.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/file_system.h"
#include "metaserver/writes/kept_chains.h"
#include "metaserver/writes/unsynced.h"

namespace shoal::meta {

class CopyOnWrite;
class Leases;
class Overwriters;
class Repairer;
class RoomMaker;
class Truncator;
enum class WriteKind;

// Handles clients' requests about file data: where chunks are, permission to write them, new file sizes, and fsync.
// Namespace thread; owner: ChunkService.
class DataOps : ChunkContext {
 public:
  DataOps(const ChunkContext& context, Leases& leases, Choices& choices, Recovery& recovery, Repairer& repairer,
          RoomMaker& room_maker, Truncator& truncator, CopyOnWrite& copy_on_write, Overwriters& overwriters)
      : ChunkContext(context),
        leases_(leases),
        choices_(choices),
        recovery_(recovery),
        repairer_(repairer),
        room_maker_(room_maker),
        truncator_(truncator),
        copy_on_write_(copy_on_write),
        overwriters_(overwriters) {}
  void Register();

  // These three implement the ChunkHooks methods of the same names (metaserver/txn/chunk_hooks.h).
  Result<bool> GrantFirstChunk(View& view, InodeId id, ChunkId spare, pb::Extent* extent);
  Status FillExtents(View& view, InodeId id, const pb::InodeRecord& inode, size_t max,
                     google::protobuf::RepeatedPtrField<pb::Extent>* extents);
  Status OfferExtent(View& view, const pb::Caller& caller, InodeId id,
                     google::protobuf::RepeatedPtrField<pb::Extent>* extents);

  // Call first in an operation that changes a file's data. Checks that `id` is a regular file that the caller may
  // write, recalls other clients' conflicting cache leases, and sets `*inode`.
  Status CheckMayWrite(View& view, InodeId id, const pb::Caller& caller, const pb::InodeRecord** inode, WriteKind kind);
  // Records that the file's next fsync must check the chunk at `index`.
  void NoteUnsynced(InodeId id, uint64_t index) { unsynced_.Marked(id, index, false); }

  // Returns the indices of an open file's chunks that the session may have permission to write.
  Result<std::vector<uint64_t>> GrantedIndices(View& view, SessionId session, InodeId id);

  // ---- RPC handlers ----
  Status GetExtents(View& view, const pb::GetExtentsRequest& request, pb::GetExtentsResponse& response);
  Task<Result<TxnId>> FindExtent(CallInfo info, const pb::FindExtentRequest& request, pb::FindExtentResponse& response);
  Status GrantWrite(View& view, const pb::GrantWriteRequest& request, pb::GrantWriteResponse& response);
  Status CommitWrite(View& view, const pb::CommitWriteRequest& request, pb::CommitWriteResponse& response);
  Task<Result<TxnId>> Fsync(CallInfo info, const pb::FsyncRequest& request, pb::FsyncResponse& response);
  Task<Result<TxnId>> ReportReplica(CallInfo info, const pb::ReportReplicaRequest& request,
                                    pb::ReportReplicaResponse& response);
  Task<Result<TxnId>> Fallocate(CallInfo info, const pb::FallocateRequest& request, pb::AttrResponse& response);

 private:
  // Returns the inode of regular file `id`, after checking that the caller has it open or has permission to access it.
  // Directs the view to the caller's snapshot, if it names one.
  Result<const pb::InodeRecord*> NeedOpened(View& view, const pb::Caller& caller, InodeId id) const;
  bool IsUnfinished(ChunkId chunk, const pb::ChunkRecord& record) const;
  // Adds the location of the file's chunk at `index` to `extents`, unless that is a hole. First waits for any recovery
  // that is changing the chunk's version, and tries one if the chunk needs it.
  Status AddExtent(View& view, const pb::Caller& caller, InodeId id, uint64_t index,
                   google::protobuf::RepeatedPtrField<pb::Extent>* extents);
  // Fills `out` with the chunk's location, adapted to the caller's client. Omits loopback addresses for a client on
  // another machine, and adds chunkserver access tokens if it uses a client key.
  Status FillFor(View& view, const pb::Caller& caller, InodeId id, ChunkId chunk, uint64_t index,
                 const pb::ChunkRecord& record, uint64_t lease, pb::Extent* out) const;
  // Runs a chunk recovery that a reader can do without. Returns OK even if the recovery fails, provided that
  // Recovery::FailedLately is then true, which keeps the reader from trying again.
  Task<Status> TryRecover(RecoveryRequest request);
  // Permits the caller's session to write the file's chunk at `index`, and fills `out`. Allocates the chunk if there is
  // none.
  Status GrantIndex(View& view, const pb::Caller& caller, InodeId id, uint64_t index, pb::Extent* out);
  Status PrepareTornEnd(View& view, InodeId id, uint64_t index);
  Status DetachOld(View& view, InodeId id, uint64_t index, ChunkId chunk, const pb::ChunkRecord& record);
  // Returns a placement filter that excludes the servers to which the session's client can't connect, or no filter if
  // that would leave too few.
  ServerFilter ReachedBy(SessionId session, uint32_t copies) const;
  Status Place(View& view, uint32_t copies, uint32_t policy, std::vector<ServerId>* out);
  int64_t CreatedNs(const View& view) const;
  Status Allocate(View& view, const pb::Caller& caller, InodeId id, uint64_t index, pb::Extent* out);
  Result<bool> SuitsAsSpare(View& view, const pb::InodeRecord& file, ChunkId spare) const;
  Result<bool> TakeSpare(View& view, InodeId id, ChunkId spare, pb::Extent* out);
  Result<uint64_t> CommitChunks(View& view, const pb::CommitWriteRequest& request, const pb::InodeRecord& inode,
                                uint64_t* newly_written);
  Status ClearEndFor(View& view, const pb::CommitWriteRequest& request, const pb::InodeRecord& inode);
  Status NoteChunks(View& view, const pb::CommitWriteRequest& request, uint64_t size);
  Task<Status> LoadUnsynced(InodeId id);
  Status CheckUnsynced(View& view, const pb::FsyncRequest& request, pb::FsyncResponse* response);
  Status ClearWriters(View& view, const pb::FsyncRequest& request, uint64_t index, ChunkId chunk,
                      const pb::ChunkRecord& record);
  Status CheckReport(View& view, const pb::ReportReplicaRequest& request) const;
  Task<Status> WaitForLive(ChunkId chunk, SteadyTime deadline);

  Leases& leases_;
  Choices& choices_;
  Recovery& recovery_;
  Repairer& repairer_;
  RoomMaker& room_maker_;
  Truncator& truncator_;
  CopyOnWrite& copy_on_write_;
  Overwriters& overwriters_;

  UnsyncedIndex unsynced_;
  KeptChains chains_;
  Choice choice_;  // the servers that the last call of Place chose, and why; kept for `shoal why`
};

}  // namespace shoal::meta

// ChunkHooks: the interface through which the namespace code calls the code that manages chunks and chunkservers.
#pragma once

#include "common/base/result.h"
#include "common/base/task.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// A file or directory tree whose data is to be made durable on the chunkservers.
struct TreeToSync {
  InodeId top;            // a file or a directory
  uint64_t snapshot = 0;  // the snapshot whose files are synced, or 0 for the live tree
  // Set only for a snapshot. The sync fails if the snapshot's data may have been lost after transaction `began`.
  // `recorded` is the transaction that recorded the snapshot; by then the chunkservers had received all its data.
  TxnId began, recorded;
  // Paths in error messages are relative to this directory. If it is unset, errors give inode numbers instead.
  InodeId root;
  SteadyTime deadline;  // when to stop waiting for servers; the walk of a large tree may go on past it
};

// The calls that the namespace code makes about chunks and chunkservers. ChunkService implements them, and tests have
// fakes. A function that takes a View runs inside a metadata operation, which may be restarted. So it must have no
// effects except through the View, and its caller must return its errors at once. Namespace thread.
class ChunkHooks : public Component {
 public:
  // Sets the file's size, and deletes the extents beyond it. If that must cut bytes out of a written chunk, or delete
  // more extents than fit in one batch, it runs a job for that through View::Require, and the operation then restarts.
  // The caller must check permissions, and update the inode's times and change counter.
  virtual Status Truncate(View& view, InodeId id, uint64_t size) = 0;

  // Clears any bytes that a dead client has left beyond the end of the file. That may restart the operation too.
  virtual Status ClearEnd(View&, InodeId) { return {}; }

  // Allocates chunk 0 of a file that this operation has just created, permits the client to write it, and fills
  // `extent`. Returns false if that is not possible now, as with too few servers; the caller then creates the file
  // without a chunk. `spare`, if set, is a preallocated chunk to use if it is suitable (CreateRequest.spare_chunk).
  virtual Result<bool> GrantFirstChunk(View& view, InodeId id, ChunkId spare, pb::Extent* extent) = 0;

  // Adds to `extents` the locations of those of the file's first `max` chunks that exist, for the reply to an open.
  virtual Status FillExtents(View& view, InodeId id, const pb::InodeRecord& inode, size_t max,
                             google::protobuf::RepeatedPtrField<pb::Extent>* extents) = 0;

  // Adds the location of the file's first chunk to `extents`, for the reply to a lookup or a listing. Adds nothing if
  // that would mean waiting, as for the disk or a recovery of the chunk.
  virtual Status OfferExtent(View&, const pb::Caller&, InodeId, google::protobuf::RepeatedPtrField<pb::Extent>*) {
    return {};
  }

  // Deletes one extent of a deleted file, and also its chunk unless a clone or snapshot still uses that. The extent and
  // the inode record need not exist any more.
  virtual Status DropExtent(View& view, InodeId id, uint64_t index) = 0;

  // Call when an inode has moved into `directory` from a directory whose replica count and storage policy were
  // `former`. Replaces the settings that the inode inherited there with those of `directory`, and has the same done for
  // everything below the inode.
  virtual Status Arrive(View&, InodeId, InodeId /*directory*/, const pb::Storage& /*former*/) { return {}; }

  // Releases one reference to a shared chunk, and deletes the chunk if that was the last. Call when deleting a
  // snapshot's extent that points to the chunk.
  virtual Status DropReference(View&, ChunkId) { return {}; }
  // Returns an error, with the reason, if chunks can't be shared with a new snapshot or clone right now.
  virtual Status CheckCanShare() const { return {}; }
  // HoldCuts(true) keeps new multi-step truncations, which cut chunks on the chunkservers, from starting until
  // HoldCuts(false). FilesBeingCut returns the files in which one is already under way.
  virtual void HoldCuts(bool) {}
  virtual std::vector<InodeId> FilesBeingCut() const { return {}; }
  // Returns the indices of an open file's chunks that the session may have permission to write.
  virtual Result<std::vector<uint64_t>> GrantedIndices(View&, SessionId, InodeId) { return {}; }
  // Makes the data of a file or directory tree durable on the chunkservers. See metaserver/writes/tree_sync.h for the
  // errors.
  virtual Task<Status> SyncTree(TreeToSync) { co_return Status(); }
  // Returns how many bytes of file data, stored with the given number of replicas, must be deleted for a tenth of the
  // cluster's space to be free. Returns 0 while a chunkserver is down but expected back.
  virtual uint64_t BytesShort(uint32_t) const { return 0; }

  // Returns the addresses of the cluster's chunkservers that are dead, or not connected to this metaserver.
  virtual std::vector<std::string> AddressesOfAbsentServers() const { return {}; }

  // Returns an error if some file data is lost. /healthz reports it.
  virtual Status Health() const { return {}; }

  // Records a client's report of all the chunkserver addresses to which it can't connect now. Those at which no live
  // chunkserver is registered are added to the last argument.
  virtual void SessionSays(SessionId, const google::protobuf::RepeatedPtrField<pb::Unreachable>&,
                           google::protobuf::RepeatedPtrField<std::string>*) {}
  // Records a client's report that the chunkserver at this address may have delayed one of its calls.
  virtual void NoteLate(const std::string&) {}
  // Adds the addresses of the chunkservers that are running but suspended from service, as for being too slow or
  // unreachable.
  virtual void FillLeftOut(google::protobuf::RepeatedPtrField<std::string>*) const {}
  // Forgets which chunkservers the session's client could not reach. Call when the session has ended.
  virtual void SessionEnded(SessionId session) = 0;
};

}  // namespace shoal::meta

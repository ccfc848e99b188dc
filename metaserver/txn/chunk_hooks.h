// ChunkHooks: what the namespace asks of the chunks' side (metaserver/chunks/).
#pragma once

#include "common/base/result.h"
#include "common/base/task.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// Files whose data is to be made durable. A plain value.
struct TreeToSync {
  InodeId top;            // a file or a directory
  uint64_t snapshot = 0;  // 0: the live tree
  // With a snapshot: a loss of its data after `began` is an error, and the servers had all of it at `recorded`.
  TxnId began, recorded;
  InodeId root;         // where paths in errors begin; none: errors name inodes
  SteadyTime deadline;  // for waiting; a search through a large tree goes on beyond it
};

// Implemented by metaserver/chunks/ (and by fakes in tests). Namespace thread. Functions with a View are parts of an
// operation: they follow its rules (errors are returned at once, no effects but through the View).
class ChunkHooks : public Component {
 public:
  // Makes the file `size` long: sets inode.size, drops extents that lie behind it. When
  // bytes inside a written chunk have to be cut, or more extents go than fit in one batch, it does so through
  // View::Require, and the operation runs again. The caller has checked permission, sets times and raises `change`.
  virtual Status Truncate(View& view, InodeId id, uint64_t size) = 0;

  // Allocates and grants chunk 0 of a file made in this very operation. False: not now (too few servers): the caller
  // goes on without. `spare`: see CreateRequest.spare_chunk.
  virtual Result<bool> GrantFirstChunk(View& view, InodeId id, ChunkId spare, pb::Extent* extent) = 0;

  // The first (at most `max`) extents of a file, for the answer to an open.
  virtual Status FillExtents(View& view, InodeId id, const pb::InodeRecord& inode, size_t max,
                             google::protobuf::RepeatedPtrField<pb::Extent>* extents) = 0;

  // The first extent, for a look-up or a listing: nothing where FillExtents would wait or fail.
  virtual Status OfferExtent(View&, const pb::Caller&, InodeId, google::protobuf::RepeatedPtrField<pb::Extent>*) {
    return {};
  }

  // Deletes one extent of a file that is gone, and what belongs to its chunk; at most 16 changed keys. The extent
  // may be gone already. The inode record need not exist any more.
  virtual Status DropExtent(View& view, InodeId id, uint64_t index) = 0;

  // An inode has got its name in `directory`, coming from one that stored files as `former`. What it had from that one,
  // it takes from the new one, and so does all below it.
  virtual Status Arrive(View&, InodeId, InodeId /*directory*/, const pb::Storage& /*former*/) { return {}; }

  // A past extent that named this shared chunk is deleted.
  virtual Status DropReference(View&, ChunkId) { return {}; }
  // An error says why no chunk may become shared now.
  virtual Status CheckCanShare() const { return {}; }
  // While held, no truncation begins to cut a chunk. `FilesBeingCut`: where one is under way.
  virtual void HoldCuts(bool) {}
  virtual std::vector<InodeId> FilesBeingCut() const { return {}; }
  // The extents of an open file for which the session may hold a write grant.
  virtual Result<std::vector<uint64_t>> GrantedIndices(View&, SessionId, InodeId) { return {}; }
  // See TreeSync (metaserver/writes/tree_sync.h).
  virtual Task<Status> SyncTree(TreeToSync) { co_return Status(); }
  // How much file data with so many copies must go until a tenth of the space is free. 0 also while servers are
  // missing.
  virtual uint64_t BytesShort(uint32_t) const { return 0; }

  // Of the cluster's chunkservers that are dead, or not connected to this metaserver.
  virtual std::vector<std::string> AddressesOfAbsentServers() const { return {}; }

  // An error: files are lost. What `shoal status` and /healthz say of the chunks.
  virtual Status Health() const { return {}; }

  // All chunkservers to which a client can't connect now. Addresses at which there is none go into `not_serving`.
  virtual void SessionSays(SessionId, const google::protobuf::RepeatedPtrField<pb::Unreachable>&,
                           google::protobuf::RepeatedPtrField<std::string>*) {}
  // The chunkserver at that address may have held up a call of a client.
  virtual void NoteLate(const std::string&) {}
  // Adds the addresses of chunkservers that run, but get no lease.
  virtual void FillLeftOut(google::protobuf::RepeatedPtrField<std::string>*) const {}
  // The session is gone: its grants are, too.
  virtual void SessionEnded(SessionId session) = 0;
};

}  // namespace shoal::meta

// Viewers: the set of snapshots that may contain an inode's records.
#pragma once

#include <vector>

#include "metaserver/namespace/ancestors.h"

namespace shoal::meta {

// The snapshots that may see one inode's records: those of the directories that it is in, and older snapshots of
// directories that it or an ancestor has left.
class Viewers {
 public:
  // The snapshots of directory `area` (0: of any directory) with numbers up to `newest`. Snapshot `newest` itself may
  // have been deleted.
  struct Range {
    InodeId area;
    uint64_t newest = 0;
  };
  using Stored = google::protobuf::RepeatedPtrField<pb::FormerArea>;

  // Returns the snapshots that may see `inode`. Call inside a metadata operation.
  static Result<Viewers> Of(View& view, When when, InodeId id, const pb::InodeRecord& inode);
  // Returns the snapshots that could see inode `id` before the current operation. Also works for a deleted file whose
  // extents are still being freed.
  static Result<Viewers> Before(View& view, InodeId id);

  // Returns the snapshots as one range per snapshotted directory, in the order found when walking up from the inode.
  const std::vector<Range>& ranges() const { return ranges_; }
  // Returns whether any of these snapshots, even a deleted one, has contained a record's current value. `since` is the
  // number of the first snapshot taken after that value was written.
  bool HaveSeen(uint64_t since) const;
  // Returns the snapshot that must keep a record's old value when the record changes: the newest of these snapshots
  // that still exists and has a number of at least `since` (the first snapshot taken after that value was written).
  // Returns 0 if there is none.
  uint64_t HolderOf(const AreaTable& areas, uint64_t since) const;
  // Call when an inode moves, on its snapshots before the move; `now` has those after it. Adds to `former` the ranges
  // of snapshots of the directories that the inode has left.
  void KeepLeft(const Viewers& now, Stored* former) const;

 private:
  void Add(Range range);
  void Add(const Stored& former);

  std::vector<Range> ranges_;
};

// Returns whether a clone or a snapshot has ever shared the chunk of this extent of a live file. Such a chunk must
// never be written again, even after the snapshot is deleted, because restoring a metadata backup may bring the
// snapshot back. Call inside a metadata operation.
Result<bool> IsSealed(View& view, InodeId file, const pb::ExtentRecord& extent, const pb::ChunkRecord& chunk);
// Returns whether an existing snapshot sees the extent, so that changing it saves the old version.
Result<bool> IsKeptBySnapshot(View& view, InodeId file, const pb::ExtentRecord& extent);
// Returns whether a clone or a snapshot may depend on the chunk. If so, a file's owner may not reduce its redundancy.
Result<bool> HasOtherOwners(View& view, const pb::ChunkRecord& chunk);

}  // namespace shoal::meta

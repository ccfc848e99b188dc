// Viewers: the set of snapshots that may contain an inode's records.
#pragma once

#include <vector>

#include "metaserver/namespace/ancestors.h"

namespace shoal::meta {

// The snapshots that may see one inode's records: those of the directories that it is in, and older snapshots of
// directories that it or an ancestor has left.
class Viewers {
 public:
  // The snapshots of directory `area` (0: of any directory) with numbers up to `newest`. That snapshot may have been
  // deleted since.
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

  const std::vector<Range>& ranges() const { return ranges_; }  // the nearest ancestor first
  // Returns whether any of these snapshots, even a deleted one, has a number of at least `since`, and so contained a
  // record that was last changed before snapshot `since`.
  bool HaveSeen(uint64_t since) const;
  // Returns the newest of these snapshots that still exists and has a number of at least `since`, or 0. That snapshot
  // stores the old value when a record with this `since` changes.
  uint64_t HolderOf(const AreaTable& areas, uint64_t since) const;
  // Adds to `former` the snapshot ranges that this object has and `now` lacks, that is, those that the inode has left.
  void KeepLeft(const Viewers& now, Stored* former) const;

 private:
  void Add(Range range);
  void Add(const Stored& former);

  std::vector<Range> ranges_;
};

// Returns whether a clone or a snapshot has ever used the chunk of this live extent. If so, it must not be written
// again, since a metadata backup may still have that snapshot. Call inside a metadata operation.
Result<bool> IsSealed(View& view, InodeId file, const pb::ExtentRecord& extent, const pb::ChunkRecord& chunk);
// Returns whether an existing snapshot sees the extent, so that changing it saves the old version.
Result<bool> IsKeptBySnapshot(View& view, InodeId file, const pb::ExtentRecord& extent);
// Returns whether a clone or a snapshot may depend on the chunk. If so, a file's owner may not reduce its redundancy.
Result<bool> HasOtherOwners(View& view, const pb::ChunkRecord& chunk);

}  // namespace shoal::meta

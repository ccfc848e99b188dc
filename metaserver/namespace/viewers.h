// Viewers: which snapshots see a record.
#pragma once

#include <vector>

#include "metaserver/namespace/ancestors.h"

namespace shoal::meta {

// The snapshots that may see the records of one inode: those of the areas that it is in, and older ones of areas that
// it or a directory above it has left. A plain value.
class Viewers {
 public:
  // The snapshots of `area` (none: of any) up to `newest`, which may be deleted by now. A plain value.
  struct Range {
    InodeId area;
    uint64_t newest = 0;
  };
  using Stored = google::protobuf::RepeatedPtrField<pb::FormerArea>;

  // Parts of an operation.
  static Result<Viewers> Of(View& view, When when, InodeId id, const pb::InodeRecord& inode);
  // As it was before the operation; also of a file that is being reaped.
  static Result<Viewers> Before(View& view, InodeId id);

  const std::vector<Range>& ranges() const { return ranges_; }  // the nearest first
  // Whether any snapshot, even a deleted one, has seen a record with this `since`.
  bool HaveSeen(uint64_t since) const;
  // The newest snapshot that sees it now; 0: none does.
  uint64_t HolderOf(const AreaTable& areas, uint64_t since) const;
  // Adds to `former` what these have, and `now` has not.
  void KeepLeft(const Viewers& now, Stored* former) const;

 private:
  void Add(Range range);
  void Add(const Stored& former);

  std::vector<Range> ranges_;
};

// Part of an operation. Whether a clone or a snapshot has ever used the chunk of this live extent. Then it must not be
// written: a metadata backup may still have that snapshot.
Result<bool> IsSealed(View& view, InodeId file, const pb::ExtentRecord& extent, const pb::ChunkRecord& chunk);
// Whether the extent becomes a past record when it is changed.
Result<bool> IsKeptBySnapshot(View& view, InodeId file, const pb::ExtentRecord& extent);
// Whether a clone or a snapshot may rely on the chunk, so that no file's owner may make it less safe.
Result<bool> HasOtherOwners(View& view, const pb::ChunkRecord& chunk);

}  // namespace shoal::meta

// SlotFile: a replica's file whose metadata pages may be emulated from a small record (a slot) in a pack file.
#pragma once

#include "common/os/files.h"

namespace shoal {

// A DiskFile that tells whether its replica is stored in a pack, so that ReplicaFile can skip the checksum table pages
// that such a small replica can't have.
class SlotFile : public DiskFile {
 public:
  // Returns whether the replica is still in its pack. If so, only the first page of its checksum table is in use. Only
  // a write changes the result.
  virtual bool InSlot() const = 0;
};

}  // namespace shoal

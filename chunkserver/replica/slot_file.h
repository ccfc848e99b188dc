// SlotFile: a replica's file whose first pages may be made of a slot in a pack.
#pragma once

#include "common/os/files.h"

namespace shoal {

// Lets a ReplicaFile skip what such a file can't have.
class SlotFile : public DiskFile {
 public:
  // While true, all pages of the checksum table but the first are blank. Only a write changes it.
  virtual bool InSlot() const = 0;
};

}  // namespace shoal

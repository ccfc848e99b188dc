// TrashExpiry: deletes from the trash.
#pragma once

#include <map>

#include "metaserver/events/journal.h"
#include "metaserver/ops/namespace.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

// Names go when their area's time is over. When space is short the oldest of all areas go early: waiting for ENOSPC
// would be too late, since chunkservers take seconds to delete. Nothing goes while an operator keeps the file system
// read-only. Owner: AreaService; namespace thread.
class TrashExpiry {
 public:
  TrashExpiry(Background& background, const Namespace& ns, FileSystem& file_system, Journal& journal,
              Duration drop_delay)
      : background_(background), ns_(ns), file_system_(file_system), journal_(journal), drop_delay_(drop_delay) {}

  // What is due now. One at a time.
  Task<Status> Run();

 private:
  // A plain value.
  struct Amount {
    uint64_t names = 0, bytes = 0;
  };

  Task<Status> MakeSpace();
  // One batch of an area's oldest names, removed up to `until_ns`; no more once `dropped` has reached both of `enough`.
  Task<Status> DropOldest(InodeId area, int64_t until_ns, Amount enough, Amount* dropped);
  bool MayGoOn() const;

  Background& background_;
  const Namespace& ns_;
  FileSystem& file_system_;
  Journal& journal_;
  const Duration drop_delay_;
  std::map<InodeId, int64_t> oldest_ns_;  // of the areas with names, as last seen; 0: not seen yet
  InodeId resumed_;                       // its last batch was full
  SteadyTime next_purge_{};
};

}  // namespace shoal::meta

// MappedStores: writes what was stored into mappings under a shared lease, and leaves other clients' bytes alone.
#pragma once

#include <string>
#include <vector>

#include "client/read/reader.h"
#include "client/write/writer.h"

namespace shoal::client {

// A store into a mapping asks nobody, so several clients can each have changed one page, and their kernels write whole
// pages. When a shared lease is recalled, those are therefore held (HeldPages) until the last drop. Then:
//
//  1. They are compared with the chunkservers' bytes, which are still those from which the pages were filled.
//  2. An empty commit waits until every other holder has given up its lease, or waits in a commit itself
//     (Leases::Write in the metaserver). So none writes before all have compared, and they take turns.
//  3. The bytes that differ are written.
//
// Owner: EngineImpl; lives on its loop. Errors go to the inode (InodeState::errors).
class MappedStores {
 public:
  MappedStores(Core& core, Writer& writer, Reader& reader) : core_(core), writer_(writer), reader_(reader) {}

  // Ends when the Writer has them. Later pages are not held.
  Task<void> Release(StatePtr state);

  // A mapping may point to what its program has written to other files, as a database's index points into its log. So
  // the companions (LockUsers) of the same processes are written out before other clients can see the file's pages.
  std::vector<StatePtr> UnstoredCompanions(const InodeState& state) const;
  Task<void> FlushCompanions(StatePtr state);

 private:
  struct Block {
    uint64_t offset = 0;
    Buffer page, before, now;  // the last: after others have written; only where the changes are too many to list
  };
  Task<Status> Merge(StatePtr state);
  // Fills that member with the chunkservers' bytes, and zeros behind the end of the file.
  Task<Status> Fetch(StatePtr state, std::vector<Block*> blocks, Buffer Block::*into);
  void Write(const StatePtr& state, Block& block);

  Core& core_;
  Writer& writer_;
  Reader& reader_;
};

}  // namespace shoal::client

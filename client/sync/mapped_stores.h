// MappedStores: writes back changes made through mmap under a shared lease, without overwriting other clients' bytes.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "client/read/reader.h"
#include "client/write/writer.h"

namespace shoal::client {

// A store into a mapping needs no request, so several clients can change the same page, and their kernels write back
// whole pages. So when a shared lease is recalled, the client sets the written-back pages aside (HeldPages) until the
// last invalidation of the kernel's cache. Then:
//
//  1. The client compares the pages with the chunkservers' bytes, which are still those that it originally read.
//  2. It sends an empty commit, which waits until every other lease holder has returned its lease or waits in a commit
//     too (Leases::Write in the metaserver). So no client writes before all have compared, and they write in turn.
//  3. It writes only the bytes that differ.
//
// Owner: EngineImpl; runs on its event loop. Errors are recorded in InodeState::errors.
class MappedStores {
 public:
  // How long a lease recall waits for a truncation by this client, which holds the file's dirty pages back. The wait
  // must end, because the metaserver evicts a client that does not answer, and the truncation may be waiting for one
  // that is frozen.
  static constexpr std::chrono::seconds kAwaitsTruncation{2};

  MappedStores(Core& core, Writer& writer, Reader& reader) : core_(core), writer_(writer), reader_(reader) {}

  // Passes the changed bytes of the mmap pages that were kept back during a lease recall (InodeState::held) to the
  // Writer, and returns when it has them. Pages that the kernel writes back later are no longer kept back.
  Task<void> Release(StatePtr state);
  // Removes the bytes from the offset `size` on from the pages that are kept back, because the file was truncated
  // there.
  void Cut(InodeState& state, uint64_t size) const;

  // Returns the files that must be flushed before other clients may see this file's mmap pages; FlushCompanions flushes
  // them. A mapping may refer to data in other files, as a database's index points into its log. The result is the
  // files with unflushed writes that the same process uses under the same locks (companions, see LockUsers).
  std::vector<StatePtr> UnstoredCompanions(const InodeState& state) const;
  Task<void> FlushCompanions(StatePtr state);

 private:
  struct Block {
    uint64_t offset = 0;
    // `page` is what the kernel wrote back, and `before` is what the chunkservers had before any client wrote. `now` is
    // what they have after other clients' writes; it is fetched only if the changes are too many to write one by one.
    Buffer page, before, now;
  };
  Task<void> AwaitTruncation(StatePtr state);
  Task<Status> Merge(StatePtr state);
  // Reads each block's range from the chunkservers into its member `into`, padded with zeros past the end of the file.
  Task<Status> Fetch(StatePtr state, std::vector<Block*> blocks, Buffer Block::*into);
  void Write(const StatePtr& state, Block& block);

  Core& core_;
  Writer& writer_;
  Reader& reader_;
};

}  // namespace shoal::client

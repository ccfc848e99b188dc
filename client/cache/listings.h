// Listings: remembers the order of the files in directory listings, for prefetching.
#pragma once

#include <span>
#include <unordered_map>
#include <vector>

#include "client/engine.h"

namespace shoal::client {

// Remembers the directory listings that this client has received, to guess which files programs will read next. No
// lease covers this data, so it may be outdated. When full, it is cleared. Owned by MetadataPrefetcher and used on the
// engine's loop.
class Listings {
 public:
  struct Entry {
    InodeId inode;
    uint32_t type = 0;
    bool withheld = false;  // listed without attributes: another client had the exclusive lease
  };
  // A group of kLocatedAtOnce consecutive directory entries, whose data locations are prefetched together.
  struct Batch {
    uint64_t cookie = 0;    // the READ_DIR cookie at which the batch begins
    SteadyTime asked{};     // when the batch's data locations were last requested, or checked for being cached
    bool complete = false;  // a request for this batch has also recalled other clients' exclusive leases on its files
  };
  // A file's position in the remembered listings. Valid until the next Add.
  struct Place {
    InodeId directory;
    const Entry* entry = nullptr;  // null: the file is in no listing
    Batch* batch = nullptr;
    std::span<const Entry> entries;  // all entries of the batch
  };

  // Remembers `page`, the answer to a READ_DIR that began at `cookie`.
  void Add(InodeId directory, uint64_t cookie, const DirPage& page);
  Place Find(InodeId file);
  // Returns up to `count` regular files that follow `file` in the order of `grep -r`: down into each listed
  // subdirectory, and up again at a directory's end.
  std::vector<InodeId> After(InodeId file, size_t count);

 private:
  struct Directory {
    std::vector<Entry> entries;
    std::vector<Batch> batches;
    uint64_t last_cookie = 0;
    size_t indexed = 0;  // how many of the entries are in positions_
  };
  struct Position {
    InodeId directory;
    size_t index = 0;
  };
  const Position* PositionOf(InodeId inode);

  std::unordered_map<InodeId, Directory> directories_;
  // Where each inode appears in the listings. Built only on demand, so that programs which only list don't pay for it.
  std::unordered_map<InodeId, Position> positions_;
  std::vector<InodeId> unindexed_;  // directories with entries that are not in positions_ yet
  size_t added_ = 0;  // estimate of memory use, in entries; everything is cleared when it exceeds kMaxRemembered
};

}  // namespace shoal::client

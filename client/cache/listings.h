// Listings: the order in which files were listed.
#pragma once

#include <span>
#include <unordered_map>
#include <vector>

#include "client/engine.h"

namespace shoal::client {

// Remembers the listings that this client has received, to guess which files programs will read next. Nothing here is
// leased, so any of it may be outdated. When it is full, it starts again. Owner: MetadataPrefetcher; lives on the
// engine's loop. No errors.
class Listings {
 public:
  struct Entry {
    InodeId inode;
    uint32_t type = 0;
    bool withheld = false;  // listed without attributes: another client had the exclusive lease
  };
  // kLocatedAtOnce consecutive entries of a directory.
  struct Batch {
    uint64_t cookie = 0;    // with which READ_DIR begins there
    SteadyTime asked{};     // when MetadataPrefetcher last saw to their locations
    bool complete = false;  // and had exclusive leases recalled
  };
  // Valid until the next Add.
  struct Place {
    InodeId directory;
    const Entry* entry = nullptr;  // null: the file is in no listing
    Batch* batch = nullptr;
    std::span<const Entry> entries;  // of the batch
  };

  // The answer to a READ_DIR from `cookie` on.
  void Add(InodeId directory, uint64_t cookie, const DirPage& page);
  Place Find(InodeId file);
  // At most `count` regular files that follow one in its directory. With `walk`, in the order of `grep -r` instead:
  // down into each listed directory, and up again at its end.
  std::vector<InodeId> After(InodeId file, size_t count, bool walk);

 private:
  struct Directory {
    std::vector<Entry> entries;
    std::vector<Batch> batches;
    uint64_t last_cookie = 0;
    size_t indexed = 0;  // entries
  };
  struct Position {
    InodeId directory;
    size_t index = 0;
  };
  const Position* PositionOf(InodeId inode);

  std::unordered_map<InodeId, Directory> directories_;
  // Filled only when a file is looked for, so that programs which only list don't pay for it.
  std::unordered_map<InodeId, Position> positions_;
  std::vector<InodeId> unindexed_;  // directories
  size_t added_ = 0;                // since it was empty
};

}  // namespace shoal::client

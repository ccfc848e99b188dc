// MappedWrites: keeps the dirty pages of mappings from undoing this mount's other writes.
#pragma once

#include <cstdint>
#include <list>
#include <set>
#include <utility>

#include "client/engine.h"

namespace shoal::fuse {

class MountFs;

// The kernel writes whole pages, so one that was filled before another write has that write's old bytes in it.
//
//  - Pages that came earlier may be waiting for the lease. The other write waits until the engine has them.
//  - Direct I/O, fallocate and copy_file_range go past the page cache, so a page can be filled and dirtied meanwhile.
//    Their range is left out of all pages that come until those are dropped.
//
// Owner: MountFs; on the mount's loop. Errors: those of Engine::Write.
class MappedWrites {
  struct Range {
    InodeId file;
    uint64_t begin = 0, end = 0;
  };

 public:
  // Lives from before a change that goes past the page cache until its pages are dropped.
  class Bypass {
   public:
    Bypass(MappedWrites& writes, InodeId file, uint64_t offset, uint64_t length)
        : ranges_(writes.bypassed_), mine_(ranges_.insert(ranges_.end(), {file, offset, offset + length})) {}
    ~Bypass() { ranges_.erase(mine_); }
    Bypass(const Bypass&) = delete;
    Bypass& operator=(const Bypass&) = delete;

   private:
    std::list<Range>& ranges_;
    std::list<Range>::iterator mine_;
  };

  explicit MappedWrites(MountFs& fs);

  // Engine::Write for pages of a mapping.
  Task<Result<uint64_t>> Write(client::Handle& handle, uint64_t offset, Buffer pages, client::WriteHow how);
  // False: no write to the file may go straight to the engine.
  bool IsQuiet(InodeId file) const;
  Task<void> AwaitEarlier(InodeId file);
  // After a change under a Bypass.
  Task<void> Drop(InodeId file, uint64_t offset, uint64_t length);

 private:
  bool HasWaiting(InodeId file, uint64_t before) const;

  MountFs& fs_;
  std::list<Range> bypassed_;
  std::set<std::pair<InodeId, uint64_t>> waiting_;  // in Write, with their numbers
  uint64_t next_ = 0;
  WaitList written_;
};

}  // namespace shoal::fuse

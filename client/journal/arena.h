// Arena: the journal's shared memory, in slabs of one size.
#pragma once

#include <deque>
#include <memory>
#include <vector>

#include "client/journal/records.h"
#include "common/base/buffer.h"
#include "common/base/limits.h"
#include "common/base/mutex.h"
#include "common/base/result.h"
#include "common/os/descriptor.h"

namespace shoal::client {

// Divides the journal's shared-memory file into slabs of equal size. The file is sparse, and grows by 64 MiB. A slab is
// free, holds records of one size, or is lent out as a Buffer.
// Owner: the Journal and those Buffers. Any thread may call it.
class Arena : public std::enable_shared_from_this<Arena> {
 public:
  static constexpr size_t kSlabBytes = kMaxIo + 4096;
  // Calls of Tick for which a slab must be idle before its pages are freed. Getting them back costs a page fault each.
  static constexpr uint32_t kIdleTicks = 120;

  // A slab's layout: the size and number of its cells, each of which can hold one record. Stored in the journal's file.
  struct SlabHead {
    uint64_t cell_bytes;
    uint64_t cells;  // the number of cells, from the slab's start, that may hold a record
  };
  struct Slab {
    SlabHead* head = nullptr;
    uint8_t* bytes = nullptr;
    uint64_t position = 0;             // in the file
    uint32_t idle = 0;                 // ticks since it was used
    size_t touched = 0;                // leading bytes known to be writable without a page fault
    size_t size_class = 0, cells = 0;  // the Journal's private copy of `head`, so it need not read the file
    std::vector<uint8_t*> free_cells;
    std::shared_ptr<Arena> lender;  // keeps the Arena alive while the slab is lent as a Buffer
  };

  // Checks that the file is empty or a journal of this version. Returns kNotSupported if not, or a system error.
  static Status Check(int fd);
  // Maps the file. All its slabs start out as allocated, so the caller must Give back those that hold nothing.
  static Result<std::shared_ptr<Arena>> Open(int fd);
  explicit Arena(Descriptor fd) : fd_(std::move(fd)) {}
  ~Arena();

  JournalHead& head() const { return *head_; }
  std::vector<Slab*> All();
  // Allocates a slab, or returns null if the file can't grow. Set `warm` if all of the slab will be used, to prefer one
  // whose pages already exist.
  Slab* Take(bool warm);
  void Give(Slab* slab);
  // Wraps the slab in a Buffer. The slab becomes free when the Buffer's last reference is dropped.
  Buffer Lend(Slab* slab);
  // Returns the file offset of the address `bytes`, or 0 if it is outside the arena.
  uint64_t PositionOf(const uint8_t* bytes);
  // Returns the slab that begins at `bytes`, or null.
  Slab* SlabAt(const uint8_t* bytes);
  // Gives the pages of idle slabs back to the system.
  void Tick();
  // From now on nothing that this process writes reaches the file.
  void Detach();

 private:
  Status Grow();
  Status MapNext();

  Mutex mutex_;
  Descriptor fd_;  // the journal's file; unset after Detach
  JournalHead* head_ = nullptr;
  std::vector<uint8_t*> segments_;
  std::deque<Slab> slabs_;
  // Free slabs that may still have pages, the most recently used last.
  std::deque<Slab*> warm_ SHOAL_GUARDED_BY(mutex_);
  std::vector<Slab*> cold_ SHOAL_GUARDED_BY(mutex_);  // free, without pages
};

}  // namespace shoal::client

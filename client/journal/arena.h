// Arena: the journal's shared memory, in slabs of one size.
#pragma once

#include <deque>
#include <memory>
#include <mutex>
#include <vector>

#include "client/journal/records.h"
#include "common/base/buffer.h"
#include "common/base/limits.h"
#include "common/base/result.h"
#include "common/os/descriptor.h"

namespace shoal::client {

// The file is sparse, and grows by segments. A slab is free, holds records of one size, or is lent as a Buffer. Owner:
// the Journal and those Buffers. Any thread.
class Arena : public std::enable_shared_from_this<Arena> {
 public:
  static constexpr size_t kSlabBytes = kMaxIo + 4096;
  static constexpr uint32_t kIdleTicks = 120;  // after which memory is given back: fresh pages cost a fault each

  // In the file.
  struct SlabHead {
    uint64_t cell_bytes;
    uint64_t cells;  // so many may hold a record
  };
  struct Slab {
    SlabHead* head = nullptr;
    uint8_t* bytes = nullptr;
    uint64_t position = 0;             // in the file
    uint32_t idle = 0;                 // ticks since it was used
    size_t touched = 0;                // see Journal::TouchedBytes
    size_t size_class = 0, cells = 0;  // its Journal's, which reads nothing back from the file
    std::vector<uint8_t*> free_cells;
    std::shared_ptr<Arena> lender;  // while it is a Buffer
  };

  // Errors: kNotSupported for a file that is not empty and no journal of this version; the system's.
  static Status Check(int fd);
  // All slabs are taken at first: Give those that hold nothing.
  static Result<std::shared_ptr<Arena>> Open(int fd);
  explicit Arena(Descriptor fd) : fd_(std::move(fd)) {}
  ~Arena();

  JournalHead& head() const { return *head_; }
  std::vector<Slab*> All();
  // `warm`: all of it will be used, so one whose pages exist is better. Null: the file can't grow.
  Slab* Take(bool warm);
  void Give(Slab* slab);
  // It is given back with the last reference.
  Buffer Lend(Slab* slab);
  // Where in the file that is; 0: not here.
  uint64_t PositionOf(const uint8_t* bytes);
  // The slab that begins there, or null.
  Slab* SlabAt(const uint8_t* bytes);
  // Gives the pages of idle slabs back to the system.
  void Tick();
  // From now on nothing that this process writes reaches the file.
  void Detach();

 private:
  Status Grow();
  Status MapNext();

  std::mutex mutex_;
  Descriptor fd_;  // none: detached
  JournalHead* head_ = nullptr;
  std::vector<uint8_t*> segments_;
  std::deque<Slab> slabs_;
  std::deque<Slab*> warm_;   // free, the last used last
  std::vector<Slab*> cold_;  // free, without pages
};

}  // namespace shoal::client

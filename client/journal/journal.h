// Journal: what an engine owes to programs, in memory that outlives its process (docs/internals/mount-handover.md).
#pragma once

#include <array>
#include <string_view>

#include "client/journal/arena.h"
#include "client/journal/journaled.h"

namespace shoal::client {

class Journal;

// One record, or none. The record ends with this, which must not outlive the journal. On the engine's loop. No errors.
class JournalEntry {
 public:
  JournalEntry() = default;
  JournalEntry(JournalEntry&& other) noexcept { *this = std::move(other); }
  JournalEntry& operator=(JournalEntry&& other) noexcept;
  ~JournalEntry() {
    if (cell_) Reset();
  }

  explicit operator bool() const { return cell_ != nullptr; }
  RecordKind kind() const { return static_cast<RecordKind>(cell_->label & UINT32_MAX); }
  template <typename Record>
  Record& As() const {
    return *reinterpret_cast<Record*>(cell_ + 1);
  }
  // What follows the record.
  template <typename Record>
  std::string_view Tail() const {
    return {reinterpret_cast<const char*>(&As<Record>() + 1), (cell_->label >> 32) - sizeof(Record)};
  }
  // No successor will see it, but its words may still be written.
  void Withdraw() {
    if (cell_) StoreWord(cell_->label, 0);
  }
  void Reset();

 private:
  friend class Journal;
  // In the file, before the record.
  struct Cell {
    uint64_t label;  // size << 32 | kind; 0: free
    uint64_t order;
  };
  JournalEntry(Journal* journal, Arena::Slab* slab, Cell* cell) : journal_(journal), slab_(slab), cell_(cell) {}

  Journal* journal_ = nullptr;
  Arena::Slab* slab_ = nullptr;  // null: the cell is on the heap
  Cell* cell_ = nullptr;
};

// A set of records (records.h) in a memfd. Each appears and vanishes with one store, so the process may be killed at
// any instruction. One process uses it at a time. Owner: the mount and its engine; on the engine's loop.
//
// Only opening fails. A record that finds no room is counted in JournalHead::missing, and nobody can succeed meanwhile.
class Journal {
 public:
  // Whether this program can read it. Changes nothing. Errors: kNotSupported, the system's.
  static Status Check(int fd) { return Arena::Check(fd); }
  // An empty file becomes a new journal. The caller keeps `fd`. Errors: as Check.
  static Result<std::shared_ptr<Journal>> Open(int fd);
  explicit Journal(std::shared_ptr<Arena> arena) : arena_(std::move(arena)) {}
  ~Journal();

  // An engine was started on it: the next one calls Succeed instead of Start.
  bool HasSession() const { return head().root != 0; }
  // Of Arena::kSlabBytes. Large writes out of it are recorded without a copy. Any thread.
  Buffer NewBuffer();
  // How many bytes at the start of such a buffer this process can write without a page fault, as far as it is known.
  // The buffer's user raises it. Null: the buffer is not in the journal. Any thread.
  size_t* TouchedBytes(const uint8_t* buffer);

  // ---- for the engine ----

  JournalHead& head() const { return arena_->head(); }
  // Followed by `tail`, `more`, and `room` bytes that are not set.
  template <typename Record>
  JournalEntry Add(const Record& record, std::string_view tail = {}, std::string_view more = {}, size_t room = 0) {
    return AddParts(Record::kKind, {{{reinterpret_cast<const char*>(&record), sizeof record}, tail, more}}, room);
  }
  // For WriteRecord::position.
  uint64_t PositionOf(const Buffer& bytes) const { return arena_->PositionOf(bytes.data()); }

  // A predecessor's record. A plain value.
  struct Inherited {
    JournalEntry entry;
    Buffer bytes;  // of a WriteRecord with a position
  };
  // By kind, then by age.
  std::vector<Inherited> TakeInherited() { return std::exchange(inherited_, {}); }
  // A few times a second: gives idle memory back.
  void Tick();
  // Leaves the file as it is now to a successor. Entries and buffers may still be written, but what is read from them
  // means nothing.
  void Detach() { arena_->Detach(); }

 private:
  friend class JournalEntry;
  using Slab = Arena::Slab;
  using Cell = JournalEntry::Cell;
  static constexpr size_t kSizes = 16;

  Status Load();
  Status LoadCells(Slab* slab);
  JournalEntry AddParts(RecordKind kind, const std::array<std::string_view, 3>& parts, size_t room);
  JournalEntry Allocate(size_t bytes);
  void Free(Slab* slab, Cell* cell);

  std::shared_ptr<Arena> arena_;
  std::array<std::vector<Slab*>, kSizes> with_room_;  // by the size of their cells
  uint64_t order_ = 0;
  std::vector<Inherited> inherited_;
};

}  // namespace shoal::client

// Journal: client state that must survive a crash or upgrade of the mount's process, such as buffered writes, kept in
// shared memory (docs/internals/mount-handover.md).
#pragma once

#include <array>
#include <string_view>

#include "client/journal/arena.h"
#include "client/journal/journaled.h"

namespace shoal::client {

class Journal;

// Owns one record in the journal, or none, and deletes the record when destroyed. Must not outlive the journal. Use it
// on the engine's loop. No errors.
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
  // Returns the variable-length bytes that follow the Record struct.
  template <typename Record>
  std::string_view Tail() const {
    return {reinterpret_cast<const char*>(&As<Record>() + 1), (cell_->label >> 32) - sizeof(Record)};
  }
  // Hides the record from any process that takes over the journal. Its memory stays allocated and writable.
  void Withdraw() {
    if (cell_) StoreWord(cell_->label, 0);
  }
  void Reset();

 private:
  friend class Journal;
  // The header that precedes each record in the file.
  struct Cell {
    uint64_t label;  // size << 32 | kind; 0: free
    uint64_t order;
  };
  JournalEntry(Journal* journal, Arena::Slab* slab, Cell* cell) : journal_(journal), slab_(slab), cell_(cell) {}

  Journal* journal_ = nullptr;
  Arena::Slab* slab_ = nullptr;  // null: the cell is on the heap
  Cell* cell_ = nullptr;
};

// A set of records (records.h) in a memfd, from which a new process can take over the mount. Each record appears and
// vanishes with one store, so the process may be killed at any instruction. One process uses it at a time.
// Owner: the mount and its engine; on the engine's loop.
//
// Only opening can fail. A record that finds no room goes on the heap and is counted in JournalHead::missing. While
// that count is above zero, no other process can take over.
class Journal {
 public:
  // Checks that this program can read the journal in `fd`. Changes nothing. Errors: kNotSupported, system errors.
  static Status Check(int fd) { return Arena::Check(fd); }
  // An empty file becomes a new journal. The caller keeps `fd`. Errors: as Check.
  static Result<std::shared_ptr<Journal>> Open(int fd);
  explicit Journal(std::shared_ptr<Arena> arena) : arena_(std::move(arena)) {}
  ~Journal();

  // Returns whether an earlier process has already run a client on this journal. If so, resume its session with
  // Engine::Succeed instead of calling Engine::Start.
  bool HasSession() const { return head().root != 0; }
  // Returns a buffer of Arena::kSlabBytes, inside the journal if there is room. Large writes from such a buffer are
  // recorded without a copy. Any thread may call it.
  Buffer NewBuffer();
  // For a buffer from NewBuffer, returns a counter of the leading bytes that are known to be writable without a page
  // fault. The buffer's user raises the counter. Returns null if the buffer is not in the journal. Any thread.
  size_t* TouchedBytes(const uint8_t* buffer);

  // ---- for the engine ----

  JournalHead& head() const { return arena_->head(); }
  // Adds `record` to the journal, followed by `tail`, `more`, and `room` uninitialized bytes.
  template <typename Record>
  JournalEntry Add(const Record& record, std::string_view tail = {}, std::string_view more = {}, size_t room = 0) {
    return AddParts(Record::kKind, {{{reinterpret_cast<const char*>(&record), sizeof record}, tail, more}}, room);
  }
  // Returns the offset of `bytes` in the journal's file, or 0 if they are elsewhere. Used for WriteRecord::position.
  uint64_t PositionOf(const Buffer& bytes) const { return arena_->PositionOf(bytes.data()); }

  // A record that the mount's previous process left in the journal.
  struct Inherited {
    JournalEntry entry;
    Buffer bytes;  // the written data, if this is a WriteRecord that points into the journal
  };
  // Hands over the previous process's records, sorted by kind and then oldest first.
  std::vector<Inherited> TakeInherited() { return std::exchange(inherited_, {}); }
  // Returns idle memory to the system. Call it a few times a second.
  void Tick();
  // Leaves the file in its present state to the process that takes over. This process may still write to entries and
  // buffers, but that no longer reaches the file, and what it reads from them is meaningless.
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

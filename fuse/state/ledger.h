// Ledger: what a mount's worker has told the kernel, in shared memory that outlives the worker.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <unordered_map>
#include <vector>

#include "common/base/result.h"
#include "common/os/descriptor.h"

namespace shoal::fuse {

// Other versions of this program read the records. A change to a kind or its body needs a new version of the ledger,
// and code that still reads the old one.
enum class RecordKind : uint32_t {
  kFree = 0,
  kNode = 1,        // Nodes
  kNumbering = 2,   // Nodes
  kName = 3,        // CachedNames
  kPlace = 4,       // DirectoryMoves
  kPaged = 5,       // KernelFiles
  kDead = 6,        // DirectoryMoves
  kRemoved = 7,     // Removed
  kShared = 8,      // KernelFiles
  kFollowed = 9,    // KernelFiles
  kFile = 10,       // MountFs
  kDirectory = 11,  // MountFs
  kLockOwner = 12,  // MountFs
  kRequest = 13,    // Unanswered
};

// All but the key are settled when a mount begins. A plain value.
struct MountFacts {
  std::string mountpoint, subdir, device, cluster;
  std::string init;      // the kernel's INIT request
  std::string flags;     // KernelFlags
  std::string key;       // the one in use, as in a key file
  bool shared = false;   // by several mounts (sharing.h)
  bool has_top = false;  // attach.h
};

// The places in HandoverFds (base/channel.h).
inline constexpr size_t kFuseIndex = 0, kJournalIndex = 1, kLedgerIndex = 2, kHandoverFds = 3;
// Only reads, so a worker may be running. kNotSupported: this program can't take that mount over.
Result<MountFacts> ReadFacts(std::span<const Descriptor> fds);

class Ledger;

// A fixed body and a text after it, which stay in the ledger as long as this object lives; or nothing.
class Record {
 public:
  Record() = default;
  Record(Record&& other) noexcept : ledger_(other.ledger_), slot_(std::exchange(other.slot_, nullptr)) {}
  Record& operator=(Record&& other) noexcept;
  ~Record();

  explicit operator bool() const { return slot_ != nullptr; }
  std::span<char> bytes() const { return {reinterpret_cast<char*>(slot_ + 1), slot_->size}; }
  // A crash does not tear the change of a single number.
  template <typename Body>
  Body& body() const {
    return *reinterpret_cast<Body*>(slot_ + 1);
  }
  template <typename Body>
  std::string text() const {
    return {bytes().data() + sizeof(Body), bytes().size() - sizeof(Body)};
  }

 private:
  friend class Ledger;
  struct Slot {
    RecordKind kind;
    uint32_t size;
  };
  Record(Ledger* ledger, Slot* slot) : ledger_(ledger), slot_(slot) {}

  Ledger* ledger_ = nullptr;
  Slot* slot_ = nullptr;
};

// A slab allocator in a memfd. Whenever its process dies, each record is there whole or not at all. If memory runs out,
// the mount goes on without records, and ReadFacts refuses from then on.
//
// Owner: Handover; outlives its records. On the mount's loop.
class Ledger {
 public:
  static constexpr size_t kMaxRecord = (16 << 10) - sizeof(Record::Slot);

  // `memory`: empty, or accepted by ReadFacts.
  static Result<std::unique_ptr<Ledger>> Open(Descriptor memory);
  explicit Ledger(Descriptor memory) : memory_(std::move(memory)) {}
  ~Ledger();
  Ledger(const Ledger&) = delete;
  Ledger& operator=(const Ledger&) = delete;

  int fd() const { return memory_.get(); }
  bool complete() const { return complete_; }
  void WriteFacts(const MountFacts& facts);  // replaces them at once

  // `room`: further bytes, of any value.
  template <typename Body>
  Record Put(RecordKind kind, const Body& body, std::string_view text = {}, size_t room = 0) {
    static_assert(std::has_unique_object_representations_v<Body>);
    return PutBytes(kind, {reinterpret_cast<const char*>(&body), sizeof body}, text, room);
  }
  // What earlier workers have left; each record is given once.
  std::vector<Record> Inherit(RecordKind kind);

 private:
  friend class Record;
  struct Segment;
  struct SizeClass {
    Segment* newest = nullptr;
    std::vector<Record::Slot*> free;
  };
  static constexpr size_t kKinds = 14, kClasses = 15;

  Record PutBytes(RecordKind kind, std::string_view body, std::string_view text, size_t room);
  Record::Slot* Allocate(uint32_t shift);
  void Free(Record::Slot* slot);
  Segment* MapNext();
  Status Scan(Segment* segment);
  void GiveUp();

  Descriptor memory_;
  bool complete_ = true;
  std::vector<Segment*> segments_;
  std::array<SizeClass, kClasses> classes_;  // by the logarithm of a slot's size
  std::array<std::vector<Record::Slot*>, kKinds> inherited_;
};

// A set of numbers that begins as the worker before has left it. Owner and thread: as of a Record.
class SavedSet {
 public:
  SavedSet(Ledger& ledger, RecordKind kind);

  void insert(uint64_t number) {
    if (const auto [at, is_new] = records_.try_emplace(number); is_new) at->second = ledger_.Put(kind_, number);
  }
  void erase(uint64_t number) { records_.erase(number); }
  bool contains(uint64_t number) const { return !records_.empty() && records_.contains(number); }

 private:
  Ledger& ledger_;
  RecordKind kind_;
  std::unordered_map<uint64_t, Record> records_;
};

}  // namespace shoal::fuse

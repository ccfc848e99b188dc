// Ledger: a record of what a mount's worker process has told the kernel, in shared memory that outlives the worker.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <ranges>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <unordered_map>
#include <vector>

#include "common/base/result.h"
#include "common/os/descriptor.h"

namespace shoal::fuse {

// The types of the records that a mount keeps in shared memory for its next worker process. Other builds of one wire
// version read the records, so a change to a kind or its body that they would misread needs a new wire version.
enum class RecordKind : uint32_t {
  kFree = 0,
  kNode = 1,        // a FUSE node id that the kernel holds, with its inode and lookup count (see Nodes)
  kNumbering = 2,   // the next node id for an inode that needs a new one, and its generation (see Nodes)
  kName = 3,        // a name that the kernel may have cached (see CachedNames)
  kPlace = 4,       // a directory's parent and name, as last reported to the kernel (see DirectoryMoves)
  kPaged = 5,       // a file whose pages the kernel may have cached (see KernelFiles)
  kDead = 6,        // the node id of a directory that the kernel has marked as removed (see DirectoryMoves)
  kRemoved = 7,     // the attributes of a deleted inode that the kernel may still use (see Removed)
  kShared = 8,      // an open file that other mounts can change (see KernelFiles)
  kFollowed = 9,    // an open file whose size the mount polls, as other mounts may change it (see SizeFollower)
  kFile = 10,       // an open file handle (see MountFs)
  kDirectory = 11,  // an open directory handle (see MountFs)
  kLockOwner = 12,  // a FUSE lock owner that may hold locks through an open file handle (see MountFs)
  kRequest = 13,    // a FUSE request that has not been answered yet (see Unanswered)
  kDatabase = 14,   // an open file handle's part in an LMDB or Berkeley DB database (see DatabaseGuard)
  kRegion = 15,     // a file that has the name of a Berkeley DB region (see DatabaseGuard)
  kSource = 16,     // a name that a rename may have looked up as its source (see RenameSources)
  kFileName = 17,   // a name under which the kernel may hold a file (see FileNames)
  kGuarded = 18,    // a directory whose names are still to be expired, although its lease is gone (see KernelCaches)
};

// The settings of a mount that a new worker process needs to take it over. All except `key` are fixed at mount time.
struct MountFacts {
  std::string mountpoint, subdir, device, cluster;
  std::string init;      // the kernel's INIT request
  std::string flags;     // the mount's kernel options that change what programs may do (see KernelFlags)
  std::string key;       // the cluster or client key in use, in the format of a key file
  bool shared = false;   // several mount points can share this file system (sharing.h)
  bool has_top = false;  // the FUSE root has one subdirectory, which is mounted in its place (see attach.h)
};

// The indices of the descriptors that one worker process of a mount passes to the next (HandoverFds in base/channel.h),
// and the number of those that every mount has.
inline constexpr size_t kFuseIndex = 0, kJournalIndex = 1, kLedgerIndex = 2, kHandoverFds = 3;
// Returns the mount's settings from the shared memory at fds[kLedgerIndex]. Only reads, so the mount's worker process
// may still be running. Fails with kNotSupported if this program can't take that mount over.
Result<MountFacts> ReadFacts(std::span<const Descriptor> fds);

class Ledger;

// An owning handle to one record in the ledger: a fixed-size body followed by a text. Destroying the handle frees the
// record. A handle may be empty.
class Record {
 public:
  Record() = default;
  Record(Record&& other) noexcept : ledger_(other.ledger_), slot_(std::exchange(other.slot_, nullptr)) {}
  Record& operator=(Record&& other) noexcept;
  ~Record();

  explicit operator bool() const { return slot_ != nullptr; }
  std::span<char> bytes() const { return {reinterpret_cast<char*>(slot_ + 1), slot_->size}; }
  // Returns the body, which may be modified in place. An update of a single number is atomic even if the process
  // crashes.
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

// A slab allocator of records in a memfd, which outlives the mount's worker process. No matter when the process dies,
// each record is either complete or absent. If memory runs out, the mount goes on without records, and no other worker
// can take it over (ReadFacts fails).
//
// Owner: Handover. Must outlive its Records. Used on the mount's event loop.
class Ledger {
 public:
  static constexpr size_t kMaxRecord = (16 << 10) - sizeof(Record::Slot);

  // Opens the ledger in the memfd `memory`, which must be empty or have been accepted by ReadFacts.
  static Result<std::unique_ptr<Ledger>> Open(Descriptor memory);
  explicit Ledger(Descriptor memory) : memory_(std::move(memory)) {}
  ~Ledger();
  Ledger(const Ledger&) = delete;
  Ledger& operator=(const Ledger&) = delete;

  int fd() const { return memory_.get(); }
  bool complete() const { return complete_; }
  void WriteFacts(const MountFacts& facts);  // replaces the saved facts atomically

  // Stores a new record with `body`, `text` and `room` further uninitialized bytes. Returns an empty Record if the
  // ledger has run out of memory.
  template <typename Body>
  Record Put(RecordKind kind, const Body& body, std::string_view text = {}, size_t room = 0) {
    static_assert(std::has_unique_object_representations_v<Body>);
    return PutBytes(kind, {reinterpret_cast<const char*>(&body), sizeof body}, text, room);
  }
  // Returns the records of `kind` that earlier worker processes have left. Each record is returned only once.
  std::vector<Record> Inherit(RecordKind kind);

 private:
  friend class Record;
  struct Segment;
  struct SizeClass {
    Segment* newest = nullptr;
    std::vector<Record::Slot*> free;
  };
  static constexpr size_t kKinds = 19, kClasses = 15;

  Record PutBytes(RecordKind kind, std::string_view body, std::string_view text, size_t room);
  Record::Slot* Allocate(uint32_t shift);
  void Free(Record::Slot* slot);
  Segment* MapNext();
  Status Scan(Segment* segment);
  void GiveUp();

  Descriptor memory_;
  bool complete_ = true;
  std::vector<Segment*> segments_;
  std::array<SizeClass, kClasses> classes_;  // the slots of each size, indexed by log2 of that size
  std::array<std::vector<Record::Slot*>, kKinds> inherited_;
};

// A set of numbers that is saved in shared memory (the Ledger), and starts with the contents that the mount's previous
// worker process has left. It must not outlive the Ledger, and is used on the mount's event loop.
class SavedSet {
 public:
  SavedSet(Ledger& ledger, RecordKind kind);

  void insert(uint64_t number) {
    if (const auto [at, is_new] = records_.try_emplace(number); is_new) at->second = ledger_.Put(kind_, number);
  }
  void erase(uint64_t number) { records_.erase(number); }
  auto numbers() const { return std::views::keys(records_); }
  bool contains(uint64_t number) const { return !records_.empty() && records_.contains(number); }

 private:
  Ledger& ledger_;
  RecordKind kind_;
  std::unordered_map<uint64_t, Record> records_;
};

}  // namespace shoal::fuse

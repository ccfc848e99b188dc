// What the journal holds. Programs of other versions read it: any change that they would misread, here or in arena.cc,
// needs a new kJournalVersion, and code that reads the one before. All fields are words, which are changed with
// StoreWord.
#pragma once

#include <cstdint>

namespace shoal::client {

inline constexpr uint64_t kJournalVersion = 1;

// Each generation counts requests, writes and handles from here, so that none takes a number of its predecessors.
constexpr uint64_t FirstNumberOf(uint64_t generation) { return generation << 40; }

// What exists once.
struct JournalHead {
  uint64_t root = 0;         // 0: no engine has started yet
  uint64_t generation = 0;   // of the engine that uses the journal
  uint64_t frozen = 0;       // nothing was under way when it ended
  uint64_t missing = 0;      // records for which there was no room
  uint64_t lease_epoch = 0;  // raised when all leases are lost
  uint64_t durable_txn = 0;  // Unsynced::durable
  // Something could not be repeated, perhaps of a closed file: for the next FsyncDir, and SyncAll or Stop.
  uint64_t lost_names = 0, lost_changes = 0;
};

// A successor reads them in this order, and those of one kind by age. A record is replaced by adding the new one
// first, so there may be both.
enum class RecordKind : uint32_t {
  kNone,
  kSession,
  kEarly,
  kKept,
  kPrefix,
  kLease,
  kFile,
  kHandle,
  kLock,
  kSent,
  kWrite,
  kUnstable,
  kUnheard,
};

// Followed by the client's UUID and the cluster's.
struct SessionRecord {
  static constexpr RecordKind kKind = RecordKind::kSession;
  uint64_t session = 0, slots = 0, incarnation = 0, created_ns = 0, brief_trust = 0, client_uuid_size = 0;
};

// An early call without an answer. Followed by the request as it was last sent.
struct EarlyRecord {
  static constexpr RecordKind kKind = RecordKind::kEarly;
  uint64_t method = 0;
};

// An entry of Unsynced. Followed by the request and the response.
struct KeptRecord {
  static constexpr RecordKind kKind = RecordKind::kKept;
  uint64_t txn = 0, method = 0, request_size = 0;
};

// The meaning of a prefix of SnapshotNumbers.
struct PrefixRecord {
  static constexpr RecordKind kKind = RecordKind::kPrefix;
  uint64_t prefix = 0, snapshot = 0, entry = 0, high = 0;
};

// It stays until what was cached under the lease is dropped. The lease is lost if the epoch is not the head's.
struct LeaseRecord {
  static constexpr RecordKind kKind = RecordKind::kLease;
  static constexpr uint64_t kForAppends = 1 << 8;  // in `mode`, of which older versions read the lowest byte
  uint64_t inode = 0, mode = 0, directory = 0, epoch = 0;
};

// An InodeState.
struct FileRecord {
  static constexpr RecordKind kKind = RecordKind::kFile;
  uint64_t inode = 0, change = 0, size = 0, mode = 0, uid = 0, gid = 0;  // the last two of its `cred`
  uint64_t unverified = 0, unlocked_early = 0;
  uint64_t expected_change = 0, pages_change = 0, pages_void = 0, discards = 0;              // FileLease
  uint64_t applied_end = 0, mtime_ns = 0, kill_set_ids = 0, killer_uid = 0, killer_gid = 0;  // Uncommitted
  uint64_t errors = 0, unheard = 0, error_code = 0;                                          // WriteErrors
};

// A Handle. Followed by its credentials as a pb::Caller.
struct HandleRecord {
  static constexpr RecordKind kKind = RecordKind::kHandle;
  // In `flags`, of which older versions read the lower half: one more than the process of a companion (LockUsers).
  static constexpr int kCompanionShift = 32;
  uint64_t id = 0, inode = 0, flags = 0, errors_at_open = 0, errors_seen = 0, lost = 0;
};

// One range of a LockTable. Where two of an owner overlap, the younger counts.
struct LockRecord {
  static constexpr RecordKind kKind = RecordKind::kLock;
  uint64_t inode = 0, owner = 0, flock = 0, start = 0, end = 0, exclusive = 0, pid = 0;
};

// A SentChunk.
struct SentRecord {
  static constexpr RecordKind kKind = RecordKind::kSent;
  uint64_t inode = 0, index = 0, chunk = 0;
  uint64_t unsettled = 0;  // the version at which writes may still arrive; 0: all are answered
  uint64_t torn = 0;       // bytes may stand behind the end of the file that no WriteRecord has
  uint64_t applied = 0, first = 0;
  uint64_t blocks = 0;  // plus one; 0: not known
};

// Written bytes within one chunk. They follow, unless `position` says where in the journal they are.
struct WriteRecord {
  static constexpr RecordKind kKind = RecordKind::kWrite;
  uint64_t inode = 0, offset = 0, size = 0, position = 0;
};

// A part of an UnstableWrites. Followed by room for pieces, of which `count` are valid.
struct UnstableRecord {
  static constexpr RecordKind kKind = RecordKind::kUnstable;
  uint64_t inode = 0, index = 0, since = 0, count = 0;
};

// An entry of Core::unheard_errors.
struct UnheardRecord {
  static constexpr RecordKind kKind = RecordKind::kUnheard;
  uint64_t inode = 0, error_code = 0;
};

}  // namespace shoal::client

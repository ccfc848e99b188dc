// The record formats of the journal: shared memory from which a new process takes over a mount after a crash or an
// upgrade. Other versions of the program read it, so any change that they would misread, here or in arena.cc, needs a
// new kJournalVersion and a new wire version (CONTRIBUTING.md). All fields are 64-bit words, changed with StoreWord.
#pragma once

#include <cstdint>

namespace shoal::client {

inline constexpr uint64_t kJournalVersion = 2;

// Returns the first number for the requests, writes and handles of a generation (one process that serves the mount).
// Each generation has its own range, so it never reuses a number of an earlier process.
constexpr uint64_t FirstNumberOf(uint64_t generation) { return generation << 40; }

// The journal's header: the values that exist once per journal.
struct JournalHead {
  uint64_t root = 0;         // the mount's root inode; 0: no client has started on this journal yet
  uint64_t generation = 0;   // the number of the process that serves the mount; rises with each takeover
  uint64_t frozen = 0;       // 1 if the previous process handed over cleanly, with nothing in flight
  uint64_t missing = 0;      // number of records that were left out because the journal had no room
  uint64_t lease_epoch = 0;  // incremented whenever the client loses all its leases
  uint64_t durable_txn = 0;  // highest transaction that the metaserver has reported as durable
  // Set to 1 when a change that was acknowledged to a program has been lost, perhaps on a file that is closed by now.
  // The next FsyncDir reports `lost_names` as an error; the next SyncAll or Stop reports `lost_changes`.
  uint64_t lost_names = 0, lost_changes = 0;
};

// The types of record. A process that takes over the mount reads the records in this order, oldest first within a type.
// A record is replaced by adding the new one before removing the old one, so the reader may find both.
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

// The client's session with the metaserver. The record is followed by the client's UUID and the cluster's UUID.
struct SessionRecord {
  static constexpr RecordKind kKind = RecordKind::kSession;
  uint64_t session = 0, slots = 0, incarnation = 0, created_ns = 0, brief_trust = 0, client_uuid_size = 0;
};

// An operation that the client has acknowledged to the program, but that the metaserver has not answered yet. The
// record is followed by the request as it was last sent.
struct EarlyRecord {
  static constexpr RecordKind kKind = RecordKind::kEarly;
  uint64_t method = 0;
};

// A request that the metaserver has answered but not yet made durable, kept for replay after a power cut (see
// Unsynced). The record is followed by the request and the response.
struct KeptRecord {
  static constexpr RecordKind kKind = RecordKind::kKept;
  uint64_t txn = 0, method = 0, request_size = 0;
};

// Files in snapshots get made-up inode numbers (see SnapshotNumbers). This record maps the upper 32 bits of such a
// number (`prefix`) to the snapshot and to the upper bits of the real number (`high`).
struct PrefixRecord {
  static constexpr RecordKind kKind = RecordKind::kPrefix;
  uint64_t prefix = 0, snapshot = 0, entry = 0, high = 0;
};

// A lease on an inode. The record stays until everything cached under the lease has been invalidated. If `epoch`
// differs from JournalHead::lease_epoch, the lease has been lost.
struct LeaseRecord {
  static constexpr RecordKind kKind = RecordKind::kLease;
  // Flag in `mode` for a lease that is suspended while others write. The lowest byte is the LeaseMode.
  static constexpr uint64_t kForWriters = 1 << 8;
  uint64_t inode = 0, mode = 0, directory = 0, epoch = 0;
};

// The journaled part of the client's state for one file (InodeState).
struct FileRecord {
  static constexpr RecordKind kKind = RecordKind::kFile;
  uint64_t inode = 0, change = 0, size = 0, mode = 0, uid = 0, gid = 0;  // `uid` and `gid` are from InodeState::cred
  uint64_t attr_mtime_ns = 0, unverified = 0, unlocked_early = 0;
  // Saved fields of the file's FileLease.
  uint64_t expected_change = 0, pages_change = 0, pages_void = 0, discards = 0, program = 0;
  // Saved fields of Uncommitted, which tracks the writes that are not yet reported to the metaserver.
  uint64_t applied_end = 0, mtime_ns = 0, kill_set_ids = 0, killer_uid = 0, killer_gid = 0;
  uint64_t errors = 0, unheard = 0, error_code = 0;  // Saved fields of the file's WriteErrors.
};

// An open file handle. The record is followed by the handle's credentials, as a pb::Caller.
struct HandleRecord {
  static constexpr RecordKind kKind = RecordKind::kHandle;
  // If the handle must fail when its process loses a lock on another file (see LockUsers), the upper half of `flags`
  // holds that process's id plus one.
  static constexpr int kCompanionShift = 32;
  // The bits of `lost`, which is 0 while the handle is usable. With kExclusive, the upper half holds the process that
  // took the lost lock (LockUsers::LostExclusive).
  static constexpr uint64_t kLost = 1, kExclusive = 2, kDistrustsPages = 4;
  static constexpr int kTakerShift = 32;
  uint64_t id = 0, inode = 0, flags = 0, errors_at_open = 0, errors_seen = 0, lost = 0;
};

// One locked byte range of a LockTable. Where two records of the same owner overlap, the newer one applies.
struct LockRecord {
  static constexpr RecordKind kKind = RecordKind::kLock;
  uint64_t inode = 0, owner = 0, flock = 0, start = 0, end = 0, exclusive = 0, pid = 0;
};

// A chunk to which the client has sent writes that it has not yet committed to the metaserver (see SentChunk).
struct SentRecord {
  static constexpr RecordKind kKind = RecordKind::kSent;
  uint64_t inode = 0, index = 0, chunk = 0;
  // The chunk version with which writes were sent that may still be in flight; 0 if all writes are answered.
  uint64_t unsettled = 0;
  uint64_t torn = 0;  // 1 if the chunk may have bytes past the end of the file that the journal has no copy of
  uint64_t applied = 0, first = 0;
  uint64_t blocks = 0;  // number of the chunk's blocks that have data, plus one; 0: unknown
};

// A buffered write within one chunk. The data follows the record, unless `position` gives its place elsewhere in the
// journal.
struct WriteRecord {
  static constexpr RecordKind kKind = RecordKind::kWrite;
  uint64_t inode = 0, offset = 0, size = 0, position = 0;
};

// Some of a chunk's writes that the chunkservers have acknowledged but not yet synced (see UnstableWrites). The record
// is followed by an array of UnstableWrites::Piece, whose first `count` entries are valid.
struct UnstableRecord {
  static constexpr RecordKind kKind = RecordKind::kUnstable;
  uint64_t inode = 0, index = 0, since = 0, count = 0;
};

// A write error on a closed file that no program has been told of yet (an entry of Core::unheard_errors).
struct UnheardRecord {
  static constexpr RecordKind kKind = RecordKind::kUnheard;
  uint64_t inode = 0, error_code = 0;
};

}  // namespace shoal::client

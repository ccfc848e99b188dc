// InodeState: the client's state for a file that is open here or has pending writes.
#pragma once

#include <algorithm>
#include <memory>
#include <set>
#include <unordered_map>
#include <vector>

#include "client/base/attr.h"
#include "client/session/lock_users.h"
#include "client/state/chunk_locations.h"
#include "client/state/chunk_writer.h"
#include "client/state/file_lease.h"
#include "client/state/held_pages.h"
#include "client/state/opens.h"
#include "client/state/quota_credit.h"
#include "client/state/range_plan.h"
#include "client/state/uncommitted.h"
#include "client/state/write_errors.h"
#include "common/base/event_loop.h"
#include "common/base/ids.h"

namespace shoal::client {

// Describes a commit of a file's size that was sent asynchronously, so that a rename of the file can follow without
// waiting for the commit's answer. Shared by the file's InodeState, while the commit is in flight, and by the rename.
struct EarlyCommit {
  uint64_t size = 0;  // the file's size once the metaserver has executed the commit
  int64_t mtime_ns = 0;
  int64_t renamed_ns = 0;  // the time of the asynchronous rename that followed the commit; 0 if none has
  uint64_t renamed = 0;    // the value of LeaseBook::Now just after that rename
  bool ended = false;
  Status outcome;
};

// The client's state for one file: attributes, opens, chunk locations and pending writes. It stays in the table of
// inodes (Core::states) while the file is open or has pending writes. Shared by that table, the file's handles and the
// coroutines that work on the file. Used on the engine's event loop.
struct InodeState {
  InodeState(EventLoop& loop, InodeId i) : inode(i), progress(loop) {}
  const InodeId inode;
  // The mount's crash journal, or null. It is shared because a file handle may outlive the engine.
  std::shared_ptr<Journal> journal;
  JournalEntry record;
  Attr attr;                         // the last attributes from the metaserver
  Cred cred;                         // credentials of the last opener for writing, or else of the first opener
  uint32_t reader = 0;               // uid of the last opener or reader; chunkservers charge the file's reads to it
  std::set<uint32_t> write_openers;  // uids that have opened the file for writing since it was last closed by all
  int write_handles = 0;
  int closing_handles = 0;  // those of `write_handles` that their programs have closed, and that are being flushed
  int exec_handles = 0;     // open handles through which a kernel executes the file

  Opens opens;
  LockUsers lock_users;
  FileLease lease;
  RangePlan range_plan;
  ChunkLocations locations;
  LocationPtr spare;  // A preallocated chunk that the file's still unanswered CREATE asks to use as chunk 0, or null.
  HeldPages held;
  ChunkWriters writers;     // the chunks with writes that are pending, or not yet on the servers' disks
  Uncommitted uncommitted;  // effects of writes that the metaserver has not been told of yet
  TxnId committed;          // the metaserver's transaction for the last answered commit
  std::shared_ptr<EarlyCommit> early_commit;  // the asynchronous commit in flight, or null
  int renames = 0;                            // number of renames that wait for the file's writes to finish
  WriteErrors errors;
  std::optional<Error> overdue;  // why a commit, or a merge of mapped pages, is still failing after options.timeout
  // The size that a truncation will set once the earlier writes have ended; UINT64_MAX if none is waiting.
  uint64_t cut_at = UINT64_MAX;

  // The chunks that all replicas have synced since this client's last write to them. The next FSYNC reports them to the
  // metaserver. Cleared when the lease ends, since other clients may then write to them.
  std::set<ChunkId> synced;
  uint64_t size_before_loss = 0;  // from the last GetExtentsResponse
  uint64_t raises = 0;            // how often a chunk's version rose while the chunk had unsynced writes
  // The value of LeaseBook::Now just before the last FSYNC, if that was sent under the exclusive lease and found no
  // chunks left to sync. Otherwise 0.
  uint64_t alone_since = 0;
  // `only_user` is true if the last answer to a lock request said that no other client has the file open. If so, and
  // this client had the exclusive lease, `sole_since` is the value of LeaseBook::Now just before that request.
  // Otherwise it is 0.
  bool only_user = false;
  uint64_t sole_since = 0;
  bool stored_by_mapping = false;  // the kernel may have written back pages of a memory mapping of the file

  bool attr_in_doubt = false;   // `attr` may include changes that the metaserver never executed, or lost
  bool writes_blocked = false;  // writes must wait, as for a truncation, fallocate, clone or atomic append
  // True after taking over a mount, until the chunkservers are made to refuse delayed writes of the previous process
  // that this one can't repeat.
  bool fencing = false;
  bool made_here = false;   // this client created the file, and has neither written nor closed it yet
  bool hands_back = false;  // it was created in a contended directory, so its lease is suspended at its last close
  uint64_t data_epoch = 0;  // rises when the data may have changed, which invalidates prefetched data
  WaitList progress;        // wakes tasks that wait for a change of this state, such as a finished write
  size_t awaited = 0;       // number of callers, such as fsync or a lease recall, that wait for the writes
  // True after taking over a mount whose session had ended, until this process has checked whether another client
  // changed the file meanwhile.
  Journaled<bool> unverified;
  // A file lock was released while writes were still pending. If the client loses its locks, it must discard those
  // writes too.
  Journaled<bool> unlocked_early;

  // Loads the state that the file's record `entry` in the crash journal holds, and mirrors later changes into that
  // record.
  void Attach(std::shared_ptr<Journal> to, JournalEntry entry) {
    journal = std::move(to);
    record = std::move(entry);
    FileRecord& file = record.As<FileRecord>();
    lease.Attach(file);
    uncommitted.Attach(journal.get(), file);
    errors.Attach(file);
    unverified.Attach(file.unverified);
    unlocked_early.Attach(file.unlocked_early);
  }
  QuotaCredit::Target credit_target() const { return {inode, attr.uid, attr.gid}; }
  // Copies the user, mode, size, mtime and change counter to the crash journal. Call it after changing `attr` or
  // `cred`.
  void Record() const {
    if (!record) return;
    FileRecord& file = record.As<FileRecord>();
    StoreWord(file.uid, cred.uid);
    StoreWord(file.gid, cred.gid);
    StoreWord(file.mode, attr.mode);
    StoreWord(file.size, attr.size);
    StoreWord(file.attr_mtime_ns, static_cast<uint64_t>(attr.mtime_ns));
    StoreWord(file.change, attr.change);
  }

  uint64_t size() const { return std::max(attr.size, uncommitted.end()); }
  // Returns a number that rises whenever this or another client may have changed the file's bytes.
  uint64_t data_version() const { return data_epoch + attr.change; }
  // Forgets the chunk locations and unsynced writes. Call it when the file was truncated to size 0.
  void Truncated() {
    locations.Clear();
    writers.ForgetUnstable(0, UINT64_MAX);
    ++data_epoch;
  }
  // Returns whether this client has written bytes to the file that other clients can't read yet.
  bool HasUnstored() const {
    return !IsClean() && (!held.empty() || !writers.AllIdle() || !uncommitted.OnlyTimes(attr.size));
  }
  // Returns whether some writes are outside the Writer's queues: mmap pages set aside during a lease recall, or a
  // previous process's writes that may still be in flight. A flush must wait for these first.
  bool HoldsBack() const { return fencing || !held.empty(); }
  // Returns whether the file has no writes that are buffered, in flight or not yet committed to the metaserver.
  bool IsClean() const {
    return !uncommitted.IsPending() && !uncommitted.IsUnderWay() && !uncommitted.HasMtime() && writers.AllIdle() &&
           !HoldsBack();
  }
  // Returns why some pending write or commit is still failing after options.timeout, or null if none is.
  const Error* Overdue() const {
    const auto late =
        std::ranges::find_if(writers, [](const auto& entry) { return entry.second->overdue.has_value(); });
    if (late != writers.end()) return &*late->second->overdue;
    return overdue ? &*overdue : nullptr;
  }
  bool IsPinned() const { return pins_ > 0; }

 private:
  friend class Pin;
  int pins_ = 0;
};
using StatePtr = std::shared_ptr<InodeState>;

// Remembers a chunk of a closed file that this client has written and that is not known to be durable yet.
struct UnsyncedChunk {
  uint64_t index = 0;
  std::unique_ptr<UnstableWrites> unstable;
  uint64_t marked = 0;                         // the value of Core::next_seq when this entry was made
  std::shared_ptr<const Cred> user = nullptr;  // the credentials with which to sync it; null for root
};
using UnsyncedFiles = std::unordered_map<InodeId, std::vector<UnsyncedChunk>>;

}  // namespace shoal::client

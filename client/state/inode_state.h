// InodeState: what the client knows of a file that is open here or has data on its way.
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
#include "client/state/uncommitted.h"
#include "client/state/write_errors.h"
#include "common/base/event_loop.h"
#include "common/base/ids.h"

namespace shoal::client {

// A commit that was sent as an early call, so that a rename of the file can follow it without waiting for its answer.
// Owner: the file's InodeState while it is under way; the rename shares it.
struct EarlyCommit {
  uint64_t size = 0;  // of the file, once it is executed
  int64_t mtime_ns = 0;
  int64_t renamed_ns = 0;  // not 0: an early rename of this time has followed it
  uint64_t renamed = 0;    // LeaseBook::Now after that
  bool ended = false;
  Status outcome;
};

// One type for each concern, which keeps its rules. Owner: the engine's table of inodes, the handles, and coroutines at
// work on it; lives on the engine's loop. It stays in the table while a handle is open or data is on its way.
struct InodeState {
  InodeState(EventLoop& loop, InodeId i) : inode(i), progress(loop) {}
  const InodeId inode;
  std::shared_ptr<Journal> journal;  // null: none. A handle may keep this longer than the engine lives
  JournalEntry record;
  Attr attr;                         // as the metaserver told it last
  Cred cred;                         // of the last who opened it for writing
  uint32_t reader = 0;               // the user who opened or read it last, and whose turn its reads take at the disks
  std::set<uint32_t> write_openers;  // users, since it was last closed by all
  int write_handles = 0;
  int exec_handles = 0;  // by which a kernel executes it

  Opens opens;
  LockUsers lock_users;
  FileLease lease;
  ChunkLocations locations;
  LocationPtr spare;  // what its CREATE, still unanswered, asks for as chunk 0; null: none
  HeldPages held;
  ChunkWriters writers;                       // written here, and not yet applied or not yet on the servers' disks
  Uncommitted uncommitted;                    // what the metaserver does not know of that
  TxnId committed;                            // of the last commit that was answered
  std::shared_ptr<EarlyCommit> early_commit;  // null: none is under way
  int renames = 0;                            // that wait for its data
  WriteErrors errors;

  // Chunks that all replicas have on their disks, up to this client's last write there: told by the next FSYNC.
  // Forgotten with the lease: others may write there then.
  std::set<ChunkId> synced;
  uint64_t raises = 0;  // how often chunks with unstable writes were found to have another version
  // LeaseBook::Now before the last FSYNC that found no writes of others, under the exclusive lease; 0: there was none.
  uint64_t alone_since = 0;
  // The last answer to a lock request has said that no other client has the file open. `sole_since`: LeaseBook::Now
  // before that request, if the exclusive lease was held then; or 0.
  bool only_user = false;
  uint64_t sole_since = 0;
  bool stored_by_mapping = false;  // a kernel has written pages of a mapping back

  bool attr_in_doubt = false;      // `attr` may count changes that never happened, or were lost
  bool writes_blocked = false;     // a truncation, fallocate or append is under way: writes wait
  bool fencing = false;            // a successor has yet to fence writes that it can't repeat
  bool made_here = false;          // by Create, and neither written nor closed yet
  uint64_t data_epoch = 0;         // raised by every write and truncation: prefetched data is old
  WaitList progress;               // woken whenever something above has changed for those who wait
  size_t awaited = 0;              // how many programs or other clients wait until its data is written
  Journaled<bool> unverified;      // a successor has yet to find out whether others have changed it
  Journaled<bool> unlocked_early;  // see Locks

  // Takes what the FileRecord says, and keeps it up to date.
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
  // After a change of `attr` or `cred`.
  void Record() const {
    if (!record) return;
    FileRecord& file = record.As<FileRecord>();
    StoreWord(file.uid, cred.uid);
    StoreWord(file.gid, cred.gid);
    StoreWord(file.mode, attr.mode);
    StoreWord(file.size, attr.size);
    StoreWord(file.change, attr.change);
  }

  uint64_t size() const { return std::max(attr.size, uncommitted.end()); }
  // It was truncated to nothing: its chunks are gone.
  void Truncated() {
    locations.Clear();
    writers.ForgetUnstable(0, UINT64_MAX);
    ++data_epoch;
  }
  // Bytes were written here that others can't read yet.
  bool HasUnstored() const {
    return !IsClean() && (!held.empty() || !writers.AllIdle() || !uncommitted.OnlyTimes(attr.size));
  }
  // There are writes that the Writer does not have, and whoever waits for the file's data waits for them first.
  bool HoldsBack() const { return fencing || !held.empty(); }
  // Nothing that was written here is on its way to a server.
  bool IsClean() const {
    return !uncommitted.IsPending() && !uncommitted.IsUnderWay() && !uncommitted.HasMtime() && writers.AllIdle() &&
           !HoldsBack();
  }
  bool IsPinned() const { return pins_ > 0; }

 private:
  friend class Pin;
  int pins_ = 0;
};
using StatePtr = std::shared_ptr<InodeState>;

// A chunk of a closed file that was written here and not synced since. A plain value.
struct UnsyncedChunk {
  uint64_t index = 0;
  std::unique_ptr<UnstableWrites> unstable;
  uint64_t marked = 0;                         // when: Core::next_seq
  std::shared_ptr<const Cred> user = nullptr;  // as whom the client syncs it; null: as root
};
using UnsyncedFiles = std::unordered_map<InodeId, std::vector<UnsyncedChunk>>;

}  // namespace shoal::client

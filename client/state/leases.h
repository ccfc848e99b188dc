// LeaseBook: this client's leases, and the metadata that it caches under them.
#pragma once

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "client/base/attr.h"
#include "client/journal/journal.h"
#include "client/state/chunk_locations.h"
#include "client/state/lease_state.h"
#include "common/base/ids.h"
#include "common/base/task.h"
#include "common/cluster/byte_ranges.h"
#include "common/cluster/lease_mode.h"

namespace shoal::client {

// Tracks the leases that the metaserver has given this client (metaserver/sessions/leases.h), and caches attributes and
// names under them. A lease recall can overtake an answer and make it outdated. So callers read the logical clock Now()
// before they send a request, and pass that value as `since` with its answer. Owner: Core; used on the engine's event
// loop.
class LeaseBook {
 public:
  struct Held {
    LeaseMode mode = LeaseMode::kNone;
    LeaseState state = LeaseState::kLost;  // kHeld or kSuspended while the entry is in the LeaseBook
    bool directory = false;
    // If not 0, this is an append lease: although the mode is kShared, this client alone may write from this offset on.
    uint64_t appends_from = 0;
    // If not empty, this is a range lease: although it is suspended, this client may write these latest of its ranges.
    std::vector<ByteRanges> ranges;
    bool for_writers = false;  // suspended while other clients append or write ranges, so the size may be outdated
    uint64_t taken = 0;        // Now() when `state` last became kHeld
    uint64_t changed = 0;      // Now() when this client last changed the inode
    uint64_t written = 0;      // Now() at the last call of Written for the inode
    Attr attr;                 // the last known attributes; attr.inode is null if there are none
    bool sure = false;         // `attr` is still current
    bool path = false;         // under a path lease, the permissions in `attr` are current even if it is not `sure`
    uint8_t path_uses = 0;     // how often UsePath has returned `attr`
    std::optional<uint64_t> quota;  // id of the nearest quota that counts the inode, or 0; unset if unknown
    // A directory's cached names. A null inode means that the name does not exist. If `complete` is set, names that are
    // not in the map don't exist either.
    std::unordered_map<std::string, InodeId> names;
    bool complete = false;
    uint64_t listed = 0;   // all names up to this readdir cookie are cached
    uint64_t entries = 0;  // approximate number of entries in the directory
    std::string target;    // a symbolic link's target; empty if unknown
    InodeId parent;        // a directory's ".."; null if unknown
    // The chunk locations of a file that is not open here, kept for its next open. They expire at `located_until`.
    Locations locations;
    std::chrono::steady_clock::time_point located_until{};
    // The lease's record in the crash journal. The code that gives up the lease keeps the record until the kernel's
    // caches of the inode are invalidated.
    JournalEntry record;

    bool IsHeldSince(uint64_t since) const { return Permits(state, LeaseUse::kCache) && taken <= since; }
    // Returns the mode that the metaserver has on record for this lease. There, all that allow writes are exclusive.
    LeaseMode claim() const { return appends_from || !ranges.empty() ? LeaseMode::kExclusive : mode; }
  };
  explicit LeaseBook(Journal* journal = nullptr) : journal_(journal) {}
  // Takes over a lease from the crash journal of the mount's previous process. Its cached attributes and names are not
  // inherited.
  void Inherit(JournalEntry entry);

  uint64_t Now() const { return clock_; }
  // Records a lease that came with the answer to a request sent at `since`, a value of Now(). Returns false and records
  // nothing if the lease may have been recalled since then, or the client has reconnected.
  bool Take(InodeId inode, LeaseMode mode, bool directory, uint64_t since);
  // Like Take and Learn, for a path lease on a directory. It is kept as a suspended lease, so it caches no names.
  void TakePath(const Attr& attr, uint64_t since);
  // Returns the attributes under a path lease, or null. Only their mode, owner, group and ACLs are current.
  const Attr* FindPath(InodeId directory) const {
    auto it = held_.find(directory);
    return it != held_.end() && it->second.path ? &it->second.attr : nullptr;
  }
  // Like FindPath, but returns null after a few calls, until TakePath is called again. The caller then asks the
  // metaserver, and so gets an ordinary lease if the other clients have left the directory.
  const Attr* UsePath(InodeId directory);
  // Makes the lease on `inode` exclusive, because the answer to a request sent at `since` says that no other client has
  // one. Does nothing unless the lease has been held since then.
  void Raise(InodeId inode, uint64_t since);
  LeaseMode ModeOf(InodeId inode) const {
    auto it = held_.find(inode);
    return it == held_.end() ? LeaseMode::kNone : it->second.mode;
  }
  bool IsDirectory(InodeId inode) const {
    auto it = held_.find(inode);
    return it != held_.end() && it->second.directory;
  }
  // Makes the shared lease on `file` an append lease, which permits writes from offset `from` on. Does nothing if the
  // lease may have been recalled since the request was sent at `since`.
  void TakeAppends(InodeId file, uint64_t from, uint64_t since);
  // Like Take, for a range lease on `file`, or more ranges of it.
  bool TakeRanges(const Attr& file, const ByteRanges& ranges, uint64_t since);
  bool HasRanges(InodeId file) const {
    auto it = held_.find(file);
    return it != held_.end() && !it->second.ranges.empty();
  }
  bool RangesCover(InodeId file, uint64_t offset, uint64_t length) const;
  // Turns an append or range lease into a shared one. Leases on the file that come with answers now in flight are
  // ignored.
  void EndWrites(InodeId file);
  // Returns the offset from which an append lease lets this client write the file, or 0 if it has no such lease.
  uint64_t AppendsFrom(InodeId file) const {
    auto it = held_.find(file);
    return it == held_.end() ? 0 : it->second.appends_from;
  }
  LeaseMode ClaimOf(InodeId inode) const {
    auto it = held_.find(inode);
    return it == held_.end() ? LeaseMode::kNone : it->second.claim();
  }
  // Returns whether this client may buffer writes to the file: it has the exclusive lease, or an append or range lease,
  // so other clients see the file only after it has flushed.
  bool MayBuffer(InodeId file) const { return ClaimOf(file) == LeaseMode::kExclusive; }
  // Returns whether the lease on `inode` has been valid without a break since `since`, a value of Now(). If so, no
  // other client has changed the inode since then.
  bool HeldSince(InodeId inode, uint64_t since) const {
    auto it = held_.find(inode);
    return it != held_.end() && it->second.IsHeldSince(since);
  }
  // Returns whether the lease on `inode` has been valid since `since`, a value of Now(), and this client has not
  // changed the inode since then either.
  bool UnchangedSince(InodeId inode, uint64_t since) const {
    auto it = held_.find(inode);
    return it != held_.end() && it->second.IsHeldSince(since) && it->second.changed <= since &&
           changed_[Slot(inode)] <= since;
  }
  // Returns whether this client has the exclusive lease on `inode`, and there has been neither a recall of it nor a
  // reconnection since `since`, a value of Now().
  bool OwnedSince(InodeId inode, uint64_t since) const {
    return ModeOf(inode) == LeaseMode::kExclusive && recalled_[Slot(inode)] <= since && reconnected_ <= since;
  }
  // Caches the attributes from the answer to a request sent at `since`. Returns false and caches nothing if there is no
  // valid lease, if newer attributes are known, or if this client may have changed the inode since then.
  bool Learn(const Attr& attr, uint64_t since);
  // Returns the inode's cached attributes, or null if they must be fetched from the metaserver.
  const Attr* Find(InodeId inode) const {
    auto it = held_.find(inode);
    return it == held_.end() || !it->second.sure ? nullptr : &it->second.attr;
  }
  // Marks the inode's cached attributes as outdated, because this client has changed it and does not know the result.
  void Changed(InodeId inode);
  // Returns the inode's cached attributes if this client has the exclusive lease, or else null. Other clients can't see
  // changes to such an inode before the lease is recalled.
  const Attr* Own(InodeId inode) const { return ModeOf(inode) == LeaseMode::kExclusive ? Find(inode) : nullptr; }
  // Records that this client has changed the inode, and caches `attr` as the result.
  void ChangedTo(const Attr& attr);
  // Records a new inode that this client has created in `parent`. No other client knows of it yet, so this client takes
  // the exclusive lease.
  void Made(const Attr& attr, InodeId parent = {});

  // Advances the file's DataTerm to show that its data has changed. Call it after cloning chunks into the file, and
  // before removing an InodeState whose `data_epoch` has counted changes.
  void Written(InodeId inode) {
    if (auto it = held_.find(inode); it != held_.end()) it->second.written = ++clock_;
  }
  // Returns a number that rises with each new lease on the file and with each call of Written. Returns nullopt if there
  // is no valid lease.
  std::optional<uint64_t> DataTerm(InodeId inode) const {
    auto it = held_.find(inode);
    return !HeldSince(inode, clock_) ? std::nullopt : std::optional(std::max(it->second.taken, it->second.written));
  }

  // Returns the id of the nearest quota that counts the inode, 0 if none does, or nullopt if that is unknown.
  std::optional<uint64_t> QuotaOf(InodeId inode) const {
    auto it = held_.find(inode);
    return it == held_.end() ? std::nullopt : it->second.quota;
  }
  // Does nothing unless the inode has been leased since `since`, so that no other client can have moved it.
  void LearnQuota(InodeId inode, uint64_t quota, uint64_t since);
  void ForgetQuotas();

  void LearnEntries(InodeId directory, uint64_t entries);
  // Caches the target of a leased symbolic link, unless it is very long. A target never changes.
  void LearnTarget(InodeId link, std::string_view target);
  const std::string* FindTarget(InodeId link) const;

  // Caches that `name` in `directory` refers to `inode`, or doesn't exist if `inode` is null. Does nothing unless the
  // directory has been leased and unchanged since the request was sent at `since`.
  void LearnName(InodeId directory, std::string_view name, InodeId inode, uint64_t since);
  // Caches one page of a directory listing, which starts at `cookie`. Once consecutive pages reach from the start to
  // the end, the directory's names count as complete.
  void LearnPage(InodeId directory, uint64_t cookie, const DirPage& page, uint64_t since);
  // Caches a complete listing of `directory`. For a directory that was just created, `all` is empty.
  void LearnNames(InodeId directory, const std::vector<DirEntry>& all, uint64_t since, InodeId parent = {});
  const InodeId* FindName(InodeId directory, const std::string& name) const;
  // Returns a name of the inode for log messages: "/a/b", or ".../b" if the directories above are not cached, or else
  // "inode 7". Searches at most kMaxSearched cached names.
  std::string NameOf(InodeId inode) const;
  // Returns true if the directory is known from the cache to be empty.
  bool IsEmpty(InodeId directory) const;
  // Records that this client has added or removed `name`, which now refers to `now` (null if removed). If `sure` is
  // false, the directory's new state is unknown, so the name and the directory's attributes will be fetched again.
  void ChangedName(InodeId directory, std::string_view name, InodeId now, bool sure);

  // Caches the chunk locations of a leased file with few chunks, from its last close to its next open. `fresh` says
  // that the metaserver has sent locations since TakeLocations; only then is their expiry time renewed.
  void KeepLocations(InodeId inode, Locations locations, bool fresh);
  Locations TakeLocations(InodeId inode);
  bool HasLocations(InodeId inode) const;
  // KeepLocationsLonger keeps a file's chunk locations for this long. It is for prefetched locations, since the open
  // may come much later. Its caller must limit the number of such files.
  static constexpr std::chrono::minutes kLocatedAhead{5};  // the chunks' capabilities last at least ten minutes
  void KeepLocationsLonger(InodeId inode);

  // Lowers the lease to the mode `left`, because the metaserver recalls it. Unless `left` is kNone, the cached names
  // and chunk locations stay. Returns the lease as it was before.
  Held Recall(InodeId inode, LeaseMode left);
  // Suspends a shared lease: marks the cached attributes, and the directory entry `name` if given, as outdated. No more
  // attributes or names are cached until Take renews the lease.
  void Suspend(InodeId inode, std::string_view name);
  // Suspends the shared lease on a file while another client appends to it, and forgets its cached chunk locations.
  void SuspendForAppends(InodeId file);
  bool IsSuspended(InodeId inode) const { return ModeOf(inode) != LeaseMode::kNone && !HeldSince(inode, clock_); }
  // Forgets the lease and all that is cached under it, without telling the metaserver, which may still count the lease.
  void Forget(InodeId inode);
  // Makes Take ignore the leases in answers to all earlier requests. They may come from a metaserver that has forgotten
  // them since.
  void Reconnected() { reconnected_ = ++clock_; }
  // Lowers all exclusive leases on directories to shared ones. Call it when the session is resumed: the metaserver may
  // have let other clients read the directories meanwhile (metaserver/sessions/leases.h).
  void NamesTermOver();
  // Removes all leases, because the client has lost them, and returns them.
  std::unordered_map<InodeId, Held> Clear();
  const std::unordered_map<InodeId, Held>& held() const { return held_; }

 private:
  static constexpr size_t kMaxTarget = 512;     // longer symbolic link targets are not cached
  static constexpr InodeId kUnsure{~0ull};      // stands in Held::names for a name that must be looked up again
  static constexpr size_t kMaxNames = 500'000;  // after caching this many names, all cached names are cleared
  // After caching the chunk locations of this many files, the cached locations are cleared, except for prefetched ones.
  static constexpr size_t kMaxLocated = 100'000;
  static constexpr size_t kMaxSearched = 100'000;     // names that NameOf searches; takes some milliseconds
  static constexpr size_t kMaxXattrBytes = 64 << 20;  // limit on cached xattrs; beyond it the oldest are evicted
  static constexpr size_t kSlots = 4096;
  static size_t Slot(InodeId inode) { return (inode.value * 0x9e3779b97f4a7c15ull) >> 52; }
  static_assert(1ull << (64 - 52) == kSlots);

  void SetName(Held& directory, std::string_view name, InodeId inode);
  void SetAttr(Held& held, const Attr& attr);
  void Record(InodeId inode, Held& held);
  // Searches the cached names for `*inode`. If found, prepends its name to `*path`, sets `*inode` to its directory and
  // returns true. `*searched` counts the names examined; the search fails beyond kMaxSearched.
  bool FindParent(InodeId* inode, std::string* path, size_t* searched) const;

  uint64_t clock_ = 1;
  Journal* journal_;
  uint64_t reconnected_ = 0, quotas_changed_ = 0;
  size_t names_ = 0;  // names cached since all names were last cleared
  size_t located_ = 0;
  std::deque<std::pair<InodeId, size_t>> xattrs_;  // inode and size in bytes of each cached xattr list, oldest first
  size_t xattr_bytes_ = 0;
  // The values of Now() at an inode's last lease recall and at this client's last change of it, indexed by a hash of
  // the inode. A collision only causes a valid answer not to be cached. `changed_` covers changes made without a lease,
  // or under a lease that was forgotten since.
  std::array<uint64_t, kSlots> recalled_{}, changed_{};
  std::unordered_map<InodeId, Held> held_;
};

class PendingInvalidations;

// The interface to the caches above the client's engine, which for a mount are the kernel's. The engine uses it to
// invalidate them when a lease ends. Owner: the mount; called on the engine's event loop.
class Caches {
 public:
  virtual ~Caches() = default;
  // Invalidates all that is cached of the inode: its attributes, and a file's pages or a directory's names. Dirty pages
  // of memory mappings are written to the engine first. Returns when that is done.
  virtual Task<void> Drop(InodeId inode, bool directory) = 0;
  // Invalidates only the inode's cached attributes and, for a directory, the entry `name`. `name` is empty for a file.
  virtual Task<void> DropPart(InodeId inode, const std::string& name) { return Drop(inode, !name.empty()); }
  // Returns whether it pays to keep a file's cached pages below `end` while another client appends. If so, the engine
  // calls DropEnd instead of Drop, to invalidate only the attributes and the pages that reach `end` or beyond.
  virtual bool MayKeepBelow(InodeId, uint64_t /*end*/) const { return false; }
  virtual Task<void> DropEnd(InodeId file, uint64_t /*end*/) { return Drop(file, false); }
  // Returns whether memory mappings of the file may have dirty pages that the next holder of a file lock must see. The
  // engine asks before it lets another client read the file, and invalidates all pages if the answer is true.
  virtual Task<bool> HasLockedStores(InodeId) { co_return false; }
  // Returns false if programs have closed all the handles through which the engine has the file open with one of
  // `flags`. The engine hears of a close only some time after the program's call has returned.
  virtual Task<bool> IsStillOpen(InodeId, int /*flags*/) { co_return true; }
  // Return whether the kernel knows an inode, and all non-directories that it knows. The metaserver does not delete
  // those (lookups.h).
  virtual bool Knows(InodeId) const { return false; }
  virtual std::vector<InodeId> KnownFiles() const { return {}; }
  // Called when a file that the kernel knows has no name any more. Call Engine::Forgotten once nothing holds it.
  virtual void Orphaned(InodeId) {}
  // Called last before a recall ends the right to write the file. Waits, for a limited time, until no append that
  // reaches the engine as several writes is half written.
  virtual Task<void> FinishAppend(InodeId) { co_return; }
  // Called when a lease ends, so that other clients may change or remove the inode from now on. `last` is its last
  // known attributes.
  virtual void Exposed(const Attr& last) = 0;
  // Called before Engine::Start with the engine's list of inodes whose caches are still to be invalidated. The list
  // lives as long as the engine.
  virtual void UseInvalidations(PendingInvalidations&) {}
  // Called when the cluster begins to be short of space. Invalidates the pages that programs could store into without a
  // read, since those have no space reserved (Engine::Reserve).
  virtual Task<void> DropMappable() { co_return; }
  // Returns a guess whether reads of the file would be answered from the kernel's page cache.
  virtual bool HasPages(InodeId) const { return false; }
};

}  // namespace shoal::client

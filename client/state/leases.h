// LeaseBook: what this client may cache.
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
#include "common/cluster/lease_mode.h"

namespace shoal::client {

// The leases that the metaserver has given this session (metaserver/sessions/leases.h), and whether an answer still
// says the truth: answers and recalls cross on their way, so whoever asks remembers Now() before. Owner: Core; lives on
// the engine's loop. No errors.
class LeaseBook {
 public:
  struct Held {
    LeaseMode mode = LeaseMode::kNone;
    LeaseState state = LeaseState::kLost;  // in the book: kHeld or kSuspended
    bool directory = false;
    // Not 0: it is an append lease. This client alone may write, from this offset on, although the mode is kShared.
    uint64_t appends_from = 0;
    bool for_appends = false;       // it is suspended while another client appends, so the known size may be old
    uint64_t taken = 0;             // when it last became kHeld
    uint64_t changed = 0;           // by this client, last
    uint64_t written = 0;           // see Written
    Attr attr;                      // as the metaserver told it last; no inode: never
    bool sure = false;              // and it is so still
    std::optional<uint64_t> quota;  // as in pb::Attr
    // Of a directory, as far as they are known; no inode: there is none. `complete`: there are none but these.
    std::unordered_map<std::string, InodeId> names;
    bool complete = false;
    uint64_t listed = 0;   // the names up to this cookie are all known
    uint64_t entries = 0;  // about so many names it has
    std::string target;    // of a symbolic link; empty: not known
    InodeId parent;        // what ".." is; none: not known
    // Of a file that nobody has open here: where its chunks were a short while ago.
    Locations locations;
    std::chrono::steady_clock::time_point located_until{};
    JournalEntry record;  // whoever gives the lease up keeps it until nothing is cached under that

    bool IsHeldSince(uint64_t since) const { return Permits(state, LeaseUse::kCache) && taken <= since; }
    // The mode that the metaserver counts.
    LeaseMode claim() const { return appends_from ? LeaseMode::kExclusive : mode; }
  };
  explicit LeaseBook(Journal* journal = nullptr) : journal_(journal) {}
  // A predecessor's lease, without what it knew of the inode.
  void Inherit(JournalEntry entry);

  uint64_t Now() const { return clock_; }
  // An answer to what was asked at `since` gives this lease. False: it was recalled meanwhile.
  bool Take(InodeId inode, LeaseMode mode, bool directory, uint64_t since);
  // The same for a lease that is held: nobody else has one, so it is the exclusive one from now on.
  void Raise(InodeId inode, uint64_t since);
  LeaseMode ModeOf(InodeId inode) const {
    auto it = held_.find(inode);
    return it == held_.end() ? LeaseMode::kNone : it->second.mode;
  }
  // The answer that has given the shared lease makes it an append lease, unless it was recalled meanwhile.
  void TakeAppends(InodeId file, uint64_t from, uint64_t since);
  // Makes it a plain shared lease again. Answers that are on their way give no other.
  void EndAppends(InodeId file);
  // As Held::appends_from and Held::claim.
  uint64_t AppendsFrom(InodeId file) const {
    auto it = held_.find(file);
    return it == held_.end() ? 0 : it->second.appends_from;
  }
  LeaseMode ClaimOf(InodeId inode) const {
    auto it = held_.find(inode);
    return it == held_.end() ? LeaseMode::kNone : it->second.claim();
  }
  // Whether other clients see the file only after this one has written it out.
  bool MayBuffer(InodeId file) const { return ClaimOf(file) == LeaseMode::kExclusive; }
  // What was said of the inode to one who asked at `since` is still true.
  bool HeldSince(InodeId inode, uint64_t since) const {
    auto it = held_.find(inode);
    return it != held_.end() && it->second.IsHeldSince(since);
  }
  // The same, and this client has not changed it since.
  bool UnchangedSince(InodeId inode, uint64_t since) const {
    auto it = held_.find(inode);
    return it != held_.end() && it->second.IsHeldSince(since) && it->second.changed <= since &&
           changed_[Slot(inode)] <= since;
  }
  // The exclusive lease is held, and was neither recalled since nor claimed over a new connection.
  bool OwnedSince(InodeId inode, uint64_t since) const {
    return ModeOf(inode) == LeaseMode::kExclusive && recalled_[Slot(inode)] <= since && reconnected_ <= since;
  }
  // The inode's attributes, as an answer to what was asked at `since` says. False: this client has changed it since.
  bool Learn(const Attr& attr, uint64_t since);
  // Null: to be asked for.
  const Attr* Find(InodeId inode) const {
    auto it = held_.find(inode);
    return it == held_.end() || !it->second.sure ? nullptr : &it->second.attr;
  }
  // This client has changed it, and does not know how it is now.
  void Changed(InodeId inode);
  // Null unless the exclusive lease is held, too: then nobody else can see what is done to it here before that was
  // recalled.
  const Attr* Own(InodeId inode) const { return ModeOf(inode) == LeaseMode::kExclusive ? Find(inode) : nullptr; }
  // This client has changed it, and it is like this now.
  void ChangedTo(const Attr& attr);
  // This client has made it: nobody else knows of it.
  void Made(const Attr& attr, InodeId parent = {});

  // The file has got cloned chunks. Or its InodeState ends, and with it the data_epoch that has told of writes here.
  void Written(InodeId inode) {
    if (auto it = held_.find(inode); it != held_.end()) it->second.written = ++clock_;
  }
  // Changes with each new lease on the file, and with Written. Nothing: no lease is held.
  std::optional<uint64_t> DataTerm(InodeId inode) const {
    auto it = held_.find(inode);
    return !HeldSince(inode, clock_) ? std::nullopt : std::optional(std::max(it->second.taken, it->second.written));
  }

  // Which quota counts it; nothing: that is not known.
  std::optional<uint64_t> QuotaOf(InodeId inode) const {
    auto it = held_.find(inode);
    return it == held_.end() ? std::nullopt : it->second.quota;
  }
  void LearnQuota(InodeId inode, uint64_t quota, uint64_t since);
  void ForgetQuotas();

  void LearnEntries(InodeId directory, uint64_t entries);
  // A link's target never changes.
  void LearnTarget(InodeId link, std::string_view target);
  const std::string* FindTarget(InodeId link) const;

  // The same for names in a directory.
  void LearnName(InodeId directory, std::string_view name, InodeId inode, uint64_t since);
  // A page of a listing, from `cookie` on. Pages that follow each other make a whole one.
  void LearnPage(InodeId directory, uint64_t cookie, const DirPage& page, uint64_t since);
  // A whole listing. (One of no entries: the directory was just made.)
  void LearnNames(InodeId directory, const std::vector<DirEntry>& all, uint64_t since, InodeId parent = {});
  const InodeId* FindName(InodeId directory, const std::string& name) const;
  // For messages: "/a/b", ".../b" where the names above are not cached, else "inode 7". Searches a bounded number of
  // names.
  std::string NameOf(InodeId inode) const;
  // It is known that there are no names.
  bool IsEmpty(InodeId directory) const;
  // This client has made or removed a name, which now is this inode; `sure`: it knows the directory as it was after
  // that.
  void ChangedName(InodeId directory, std::string_view name, InodeId now, bool sure);

  // Where a file's chunks are, from its last close to its next open. `fresh`: that was told since they were taken from
  // here.
  void KeepLocations(InodeId inode, Locations locations, bool fresh);
  Locations TakeLocations(InodeId inode);
  bool HasLocations(InodeId inode) const;
  // They were asked for before any open, which may be long in coming. The caller bounds how many there are.
  static constexpr std::chrono::minutes kLocatedAhead{5};  // their passes last ten
  void KeepLocationsLonger(InodeId inode);

  // The metaserver wants it back; `left` stays, and with it names and locations. Gives what was held.
  Held Recall(InodeId inode, LeaseMode left);
  // Of a shared lease: forgets the attributes and this name, and learns nothing until the next Take.
  void Suspend(InodeId inode, std::string_view name);
  // The same while another client appends. The file's locations go, too.
  void SuspendForAppends(InodeId file);
  bool IsSuspended(InodeId inode) const { return ModeOf(inode) != LeaseMode::kNone && !HeldSince(inode, clock_); }
  // The inode is in nobody's cache here any more; the metaserver may think otherwise.
  void Forget(InodeId inode);
  // Answers that are on their way give no leases: they may come from a metaserver that has forgotten it.
  void Reconnected() { reconnected_ = ++clock_; }
  // The metaserver may have let others read names meanwhile (metaserver/sessions/leases.h): directories are held as
  // shared ones.
  void NamesTermOver();
  // All are lost. Gives what was held.
  std::unordered_map<InodeId, Held> Clear();
  const std::unordered_map<InodeId, Held>& held() const { return held_; }

 private:
  static constexpr size_t kMaxTarget = 512;           // longer ones are asked for
  static constexpr InodeId kUnsure{~0ull};            // a name that must be asked for
  static constexpr size_t kMaxNames = 500'000;        // of all directories; beyond that all are asked for again
  static constexpr size_t kMaxLocated = 100'000;      // files closed since their locations were forgotten; the same
  static constexpr size_t kMaxSearched = 100'000;     // by NameOf: some milliseconds
  static constexpr size_t kMaxXattrBytes = 64 << 20;  // beyond that the oldest are asked for again
  static constexpr size_t kSlots = 4096;
  static size_t Slot(InodeId inode) { return (inode.value * 0x9e3779b97f4a7c15ull) >> 52; }
  static_assert(1ull << (64 - 52) == kSlots);

  void SetName(Held& directory, std::string_view name, InodeId inode);
  void SetAttr(Held& held, const Attr& attr);
  void Record(InodeId inode, Held& held);
  // Goes one step up: puts the inode's name before the path. False: not found.
  bool FindParent(InodeId* inode, std::string* path, size_t* searched) const;

  uint64_t clock_ = 1;
  Journal* journal_;
  uint64_t reconnected_ = 0, quotas_changed_ = 0;
  size_t names_ = 0;  // learnt since they were forgotten
  size_t located_ = 0;
  std::deque<std::pair<InodeId, size_t>> xattrs_;  // the bytes of each list that was learnt, the oldest first
  size_t xattr_bytes_ = 0;
  // When; inodes share slots, which may only void an answer too many. Changed: while no lease was held, or before it
  // was forgotten.
  std::array<uint64_t, kSlots> recalled_{}, changed_{};
  std::unordered_map<InodeId, Held> held_;
};

class PendingInvalidations;

// What is cached above the engine: a mount's kernel. Owner: the mount; on the engine's loop.
class Caches {
 public:
  virtual ~Caches() = default;
  // Ends when nothing of the inode is cached any more: attributes, a file's pages, a directory's names. Pages that were
  // written through a mapping are written to the engine before.
  virtual Task<void> Drop(InodeId inode, bool directory) = 0;
  // The same for the attributes alone, and for one name of a directory. `name` is empty for a file.
  virtual Task<void> DropPart(InodeId inode, const std::string& name) { return Drop(inode, !name.empty()); }
  // Whether it pays to keep a file's bytes below `end` while another client appends. If so, DropEnd replaces Drop: it
  // does the same for the attributes, and for the pages that reach to `end` or further.
  virtual bool MayKeepBelow(InodeId, uint64_t /*end*/) const { return false; }
  virtual Task<void> DropEnd(InodeId file, uint64_t /*end*/) { return Drop(file, false); }
  // Whether pages of mappings may have stores that the next holder of a lock on the file must see. The engine asks
  // before it lets another client read the file, and then drops all pages.
  virtual Task<bool> HasLockedStores(InodeId) { co_return false; }
  // Ends when the engine has heard of all handles of the file that programs have closed until now.
  virtual Task<void> AwaitReleases(InodeId) { co_return; }
  // The engine awaits this before it gives up a lease of which it keeps nothing. The lease is still valid, so the mount
  // can open the file before another client removes it. That client waits, so this must end soon.
  virtual Task<void> BeforeRecall(InodeId) { co_return; }
  // Others may change the inode from now on, or remove it. `last`: how it was.
  virtual void Exposed(const Attr& last) = 0;
  // Before Engine::Start: where the engine keeps what is yet to be dropped. It lives as long as the engine.
  virtual void UseInvalidations(PendingInvalidations&) {}
  // Whether reads of the file may be answered there.
  virtual bool HasPages(InodeId) const { return false; }
};

}  // namespace shoal::client

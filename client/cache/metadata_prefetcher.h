// MetadataPrefetcher: fetches metadata from the metaserver before programs ask for it.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <unordered_map>
#include <vector>

#include "client/cache/lease_keeper.h"
#include "client/cache/listings.h"
#include "client/state/core.h"
#include "client/state/locator.h"
#include "common/proto/meta.pb.h"

namespace shoal::client {

// Prefetches metadata for programs that walk directory trees. When a program has to wait for the metaserver anyway, the
// client asks for more:
// - After lookups of a good share of a directory's names, it fetches all names. If the round trip to the metaserver is
//   long, the second lookup already fetches the listing's first page, even with attributes of files that other clients
//   are changing.
// - When a program descends from one listing to the next, it lists sibling and child directories, unless the round trip
//   is very short.
// - After many removals or renames, it acquires the leases that let AsyncOperations do further ones without waiting.
// - When a program reads small files, it fetches the data locations of their neighbours in the listing, in batches. If
//   another client has just written those files, its exclusive leases are recalled in batches too.
//
// Prefetched data is covered by leases like any other, so it affects only speed. Owned by EngineImpl and used on its
// loop. Read returns the metaserver's errors.
class MetadataPrefetcher {
 public:
  MetadataPrefetcher(Core& core, Locator& locator, const LeaseKeeper& leases)
      : core_(core), locator_(locator), leases_(leases), arrived_(core.loop) {}

  // Returns one page of a directory: prefetched, from the cache, or by a READ_DIR request.
  Task<Result<DirPage>> Read(const Cred& cred, pb::ReadDirRequest request);
  // Call before asking the metaserver for a name in `directory`. Returns true if so many names were looked up there
  // that the caller should first cache the whole directory with ListAll.
  bool LooksUp(const Cred& cred, InodeId directory);
  // Lists the whole directory into the cache. The program must wait for this, since its next change in the directory
  // would invalidate a page in flight.
  Task<void> ListAll(const Cred& cred, InodeId directory);
  // Call before sending UNLINK, RMDIR or RENAME. After many such calls, acquires exclusive leases on nearby inodes.
  void Removes(const Cred& cred, pb::Method method, InodeId directory);
  // Call when a program has opened a small file for reading. May prefetch the data locations of the files listed near
  // it.
  void Reads(const Cred& cred, InodeId file);
  // Prefetches the data locations of the batch of directory entries that contains `file`, unless that was done
  // recently. Returns whether it started a request.
  bool Locate(const Cred& cred, InodeId file);
  Listings& listings() { return listings_; }

 private:
  // A prefetched listing that no program has read yet.
  struct Page {
    uint64_t since = 0;     // the logical time (LeaseBook::Now) before the request; reveals later changes
    bool complete = false;  // the request also asked for attributes of files that other clients are changing
    bool arrived = false;
    std::optional<DirPage> listing;  // unset while the request is in flight, if it failed, or if there are more pages
  };
  using PagePtr = std::shared_ptr<Page>;
  struct LookUps {
    uint32_t count = 0;
    SteadyTime last{};
  };

  bool IsUseful() const { return core_.session.IsFar() && !core_.stopping; }
  bool WalksAhead() const { return !core_.session.IsNear() && !core_.stopping; }
  Task<Result<DirPage>> Ask(const Cred& cred, pb::ReadDirRequest request);
  Task<std::optional<DirPage>> Take(const Cred& cred, InodeId directory);
  void Begin(const Cred& cred, InodeId directory);
  Task<void> Fetch(Cred cred, InodeId directory, PagePtr page);
  bool AreLookedUp() const;
  void LooksUpFar(const Cred& cred, InodeId directory, uint32_t count);
  Task<void> Complete(Cred cred, pb::ReadDirRequest request);
  void Step();
  bool GoesDown(InodeId directory);
  void NoteBelow(const DirPage& page);
  void Continue(const Cred& cred);
  bool IsFull() const;
  void MakeRoom();
  bool WantsLocations();
  bool LacksLocation(const Listings::Entry& entry) const;
  Task<void> AskForLocations(Cred cred, pb::ReadDirRequest request);
  void KeepLocation(const pb::DirEntry& entry);
  std::vector<InodeId> FindShared(InodeId directory) const;
  Task<void> TakeAlone(Cred cred, InodeId directory);

  Core& core_;
  Locator& locator_;
  const LeaseKeeper& leases_;
  std::unordered_map<InodeId, PagePtr> pages_;
  WaitList arrived_;
  size_t under_way_ = 0;
  std::deque<InodeId> below_;  // subdirectories seen in listings, in the order in which to prefetch them
  // A program counts as walking a tree until the time walks_until_. Each time it enters another directory, the listings
  // of window_ more directories are prefetched, and window_ doubles up to a limit. left_ counts the listings that are
  // still to be requested.
  SteadyTime walks_until_{};
  size_t window_ = 0, left_ = 0;
  SteadyTime last_look_up_{};
  std::unordered_map<InodeId, LookUps> look_ups_;  // lookups sent to the metaserver, by directory

  Listings listings_;
  SteadyTime last_read_{}, reads_until_{};
  size_t locating_ = 0;  // requests for data locations in flight
  // Roughly how many files have had their data locations prefetched since counted_since_, but were not opened.
  size_t unopened_ = 0;
  SteadyTime counted_since_{};

  SteadyTime last_removal_{};
  uint32_t removals_ = 0;  // consecutive removals and renames sent to the metaserver
  InodeId emptied_;        // the parent directory of the latest RMDIR
  bool taking_ = false;
};

}  // namespace shoal::client

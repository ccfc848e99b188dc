// MetadataPrefetcher: what a client asks the metaserver for before a program does.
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

// Programs go through trees: they list a directory or look at its names one by one, do something with each, and go on
// in the directories below. A program that has to wait for an answer gives the occasion to ask for more:
//  - who has looked up a good share of a directory's names gets all of them; where answers have a long way
//    (Session::IsFar), already the second look-up brings the first page, with what other clients know of it,
//  - who goes from a listing down to the next gets those beside and below it (unless Session::IsNear),
//  - who removes or renames many files gets the leases under which AsyncOperations can do that to the others.
// At any distance, who looks up the names that a listing gave without attributes gets the others' attributes at once.
//
// At any distance, who reads small files gets the locations of those that were listed beside them, a batch at a time.
// If another client has just written them, its exclusive leases are recalled a batch at a time, too.
//
// What comes is leased, and counts as long as the LeaseBook says: so only time depends on all this. Owner: EngineImpl;
// lives on its loop. Errors: the metaserver's (Read).
class MetadataPrefetcher {
 public:
  MetadataPrefetcher(Core& core, Locator& locator, const LeaseKeeper& leases)
      : core_(core), locator_(locator), leases_(leases), arrived_(core.loop) {}

  // One READ_DIR, or what came for it before, or what is cached.
  Task<Result<DirPage>> Read(const Cred& cred, pb::ReadDirRequest request);
  // The metaserver is about to be asked for a name there. True: ListAll is due first.
  bool LooksUp(const Cred& cred, InodeId directory);
  // The program waits for it, as its next change there would void the page on its way.
  Task<void> ListAll(const Cred& cred, InodeId directory);
  // The metaserver is about to be asked for UNLINK, RMDIR or RENAME.
  void Removes(const Cred& cred, pb::Method method, InodeId directory);
  // A program has opened a small file to read it.
  void Reads(const Cred& cred, InodeId file);
  // Asks for the locations of the file's batch, unless that was done lately. False: it has not asked.
  bool Locate(const Cred& cred, InodeId file);
  Listings& listings() { return listings_; }

 private:
  // A listing that no program has read yet.
  struct Page {
    uint64_t since = 0;     // LeaseBook::Now, before it was asked for
    bool complete = false;  // with what other clients know
    bool arrived = false;
    std::optional<DirPage> listing;  // none: on its way, refused, or too long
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
  void LooksUpListed(const Cred& cred, InodeId directory);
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
  std::deque<InodeId> below_;  // directories in listings that were read, in their order
  // A program goes from one to the next. After each step so many more are listed, twice as many as after the one
  // before.
  SteadyTime walks_until_{};
  size_t window_ = 0, left_ = 0;
  SteadyTime last_look_up_{};
  std::unordered_map<InodeId, LookUps> look_ups_;  // that were asked for, by directory
  // What has brought the last page in which attributes were missing, and the look-ups in its directory since.
  pb::ReadDirRequest lacking_;
  uint32_t lacking_look_ups_ = 0;

  Listings listings_;
  SteadyTime last_read_{}, reads_until_{};
  size_t locating_ = 0;  // requests under way
  size_t unopened_ = 0;  // about so many locations have come since `counted_since_` for files that nobody has opened
  SteadyTime counted_since_{};

  SteadyTime last_removal_{};
  uint32_t removals_ = 0;  // that were asked for, one after the other
  InodeId emptied_;        // from which directories are being removed
  bool taking_ = false;
};

}  // namespace shoal::client

// SmallFiles: fetches small files before programs read them.
#pragma once

#include <array>
#include <memory>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "client/cache/ahead.h"
#include "client/cache/lease_keeper.h"
#include "client/read/reader.h"
#include "client/state/pin.h"

namespace shoal::client {

// A program that opens a small file to read it wants all of it: so that is on its way before the read is. And files
// that were made one after the other, and so have neighbouring inode numbers, are mostly read together (grep -r, cp -r,
// tar, a build). When programs open two such files, their neighbours are fetched, too, as far as they are leased and
// may be read. When programs open files in the order of their listing, the next ones there are fetched instead. Each
// one that is then opened allows twice its size to be fetched, so fetching stops when the guesses are wrong.
//
// Files above kSmallFileBytes count as small only while programs read more of them than a header.
//
// What was fetched waits for a second in a ReadAhead, and counts under its rules. Owner: EngineImpl; lives on its loop.
// No errors: those of a fetch are left to the ReadAhead.
class SmallFiles {
 public:
  SmallFiles(Core& core, Reader& reader, LeaseKeeper& leases, Ahead& ahead)
      : core_(core), reader_(reader), leases_(leases), ahead_(ahead) {}

  // The file was opened under a lease. What the handle is to read from; may be null.
  std::shared_ptr<ReadAhead> Open(const Handle& handle);
  // Any file is being read.
  void NoteRead(const InodeState& state, uint64_t offset, size_t length);
  // A program has read a small file just now, so the next name that is looked up may be another.
  bool AreRead() const { return Core::Now() - last_open_ < kLately; }
  // Frees a handle's blocks when they are too old to be used, even if it is never read again.
  void Watch(const std::shared_ptr<ReadAhead>& bytes);
  void Tick();

 private:
  // A file that no program has opened yet.
  struct Fetched {
    Pin pin;  // writes and recalls must find its state
    std::shared_ptr<ReadAhead> bytes;
    uint64_t change = 0;
    SteadyTime when{};
    int price = 0;
  };
  static constexpr Duration kLately = 1s;
  static constexpr int kPrice = 4;  // of a guess, for each kSmallFileBytes; an open that none has served earns 1
  static constexpr int kFirstCredit = 16 * kPrice;

  static int PriceOf(const Attr& attr);
  bool IsSmall(const Attr& attr) const;
  std::shared_ptr<ReadAhead> Fetch(StatePtr state);
  std::shared_ptr<ReadAhead> Take(InodeId inode);
  bool FollowsNeighbour(InodeId inode) const;
  bool FollowsInListing(InodeId inode);
  std::vector<InodeId> Guess(InodeId inode, bool guessed);
  bool IsWorthFetching(InodeId inode, const Cred& cred) const;
  void FetchSome(const std::vector<InodeId>& guesses, const Cred& cred, bool guessed);

  Core& core_;
  Reader& reader_;
  LeaseKeeper& leases_;
  Ahead& ahead_;
  std::unordered_map<InodeId, Fetched> fetched_;
  std::unordered_set<InodeId> seen_;  // opened or fetched since programs began to read
  std::array<InodeId, 8> latest_{};   // that were opened, newest first: there may be several programs, or trees
  SteadyTime last_open_{};
  int credit_ = kFirstCredit;
  int spent_ = 0;     // on what is in `fetched_`
  int in_order_ = 0;  // rises with each open that follows a listing, and falls with any other
  int unread_ = 0;    // files above kSmallFileBytes that were fetched for an open, and not read
  std::vector<std::weak_ptr<ReadAhead>> watched_;
};

}  // namespace shoal::client

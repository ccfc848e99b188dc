// FilePrefetcher: fetches small files before programs read them.
#pragma once

#include <array>
#include <memory>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "client/cache/lease_keeper.h"
#include "client/cache/metadata_prefetcher.h"
#include "client/read/reader.h"
#include "client/state/pin.h"

namespace shoal::client {

// A program that opens a small file for reading usually wants all of it, so the fetch starts at the open. Files that
// were created one after the other, and so have neighbouring inode numbers, are mostly read together (grep -r, cp -r,
// tar, a build). So when programs open two such files, their neighbours are prefetched too, if the client has leases on
// them and the caller may read them. When programs open files in the order of a directory listing, the next files of
// the listing are prefetched instead. Each prefetched file that is then opened earns credit to prefetch twice its size,
// so prefetching stops when the guesses are wrong.
//
// Files of 64 KiB to 1 MiB count as small too, unless programs tend to read only their headers.
//
// Prefetched data is kept for a second in a ReadAhead, whose rules apply to it and which handles any fetch errors.
// Owned by EngineImpl, and used only on its event loop.
class FilePrefetcher {
 public:
  FilePrefetcher(Core& core, Reader& reader, LeaseKeeper& leases, MetadataPrefetcher& ahead)
      : core_(core), reader_(reader), leases_(leases), ahead_(ahead) {}

  // Call this when a file has been opened under a lease. If the file is small, open only for reading and not in the
  // kernel's cache, normally starts fetching it and the files likely to be opened next. Returns the buffer that the
  // handle should read from, or null if there is none.
  std::shared_ptr<ReadAhead> Open(const Handle& handle);
  // Call this for each read of any file. It tracks whether programs really read the larger files that are fetched
  // whole.
  void NoteRead(const InodeState& state, uint64_t offset, size_t length);
  // Returns whether a program has opened a small file within the last second and Open has fetched it, now or in
  // advance. That makes it likely that the next name looked up is another such file.
  bool AreRead() const { return Core::Now() - last_open_ < kLately; }
  // Registers a handle's read-ahead buffer, so that Tick frees its expired blocks even if the handle is never read
  // again.
  void Watch(const std::shared_ptr<ReadAhead>& bytes);
  void Tick();

 private:
  // A prefetched file that no program has opened yet.
  struct Fetched {
    Pin pin;  // keeps the file's InodeState alive, so that writes and lease recalls can find it
    std::shared_ptr<ReadAhead> bytes;
    uint64_t change = 0;
    SteadyTime when{};
    int price = 0;
  };
  static constexpr Duration kLately = 1s;
  // The cost of prefetching kSmallFileBytes (64 KiB) of a file, in units of the prefetch budget (credit_). For
  // comparison, opening a small file that was not prefetched earns one unit.
  static constexpr int kPrice = 4;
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
  MetadataPrefetcher& ahead_;
  std::unordered_map<InodeId, Fetched> fetched_;
  std::unordered_set<InodeId> seen_;  // files opened or prefetched in the current burst of reading
  // The most recently opened files, newest first. Several are kept, because several programs or trees may be active at
  // once.
  std::array<InodeId, 8> latest_{};
  SteadyTime last_open_{};
  int credit_ = kFirstCredit;
  int spent_ = 0;  // the prefetch budget spent on the files that are now in `fetched_`
  // A score of whether programs open files in the order of a directory listing: each open adds or subtracts 1. From
  // kInOrder on, the listing decides which files are prefetched.
  int in_order_ = 0;
  int unread_ = 0;  // number of opened files above kSmallFileBytes that were fetched whole, but not read
  std::vector<std::weak_ptr<ReadAhead>> watched_;
};

}  // namespace shoal::client

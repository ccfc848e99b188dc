#include "client/cache/file_prefetcher.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "client/read/read_ahead.h"
#include "common/base/limits.h"

namespace shoal::client {
namespace {

constexpr uint64_t kReach = 32;      // how many inode numbers on either side of an opened file are prefetch candidates
constexpr size_t kListedReach = 64;  // how many following files of a listing are prefetch candidates
// An open follows the order of a directory listing if its file is at most this many entries after a recently opened
// one. The gap allows for programs that skip some files, or that share the work.
constexpr size_t kListedGap = 4;
constexpr int kInOrder = 2, kMaxInOrder = 4;
constexpr int kMaxFetched = 256;  // limit on prefetched data, in units of kSmallFileBytes: 16 MiB
// Prefetching waits until it has this many files to fetch together, to share packets and wake-ups, unless a program is
// likely to need one of them soon. A file counts once for each 64 KiB, rounded up.
constexpr int kTogether = 8;
// Once this many files of 64 KiB to 1 MiB have been fetched whole on open but not read, stop fetching files of that
// size on open. Programs seldom read so many files concurrently.
constexpr int kMostUnread = 32;
constexpr size_t kMaxSeen = 100'000;

}  // namespace

int FilePrefetcher::PriceOf(const Attr& attr) {
  return kPrice * static_cast<int>((attr.size + kSmallFileBytes - 1) / kSmallFileBytes);
}

bool FilePrefetcher::IsSmall(const Attr& attr) const {
  return S_ISREG(attr.mode) && attr.size > 0 &&
         attr.size <= (unread_ < kMostUnread ? kWholeFileBytes : kSmallFileBytes);
}

std::shared_ptr<ReadAhead> FilePrefetcher::Open(const Handle& handle) {
  const StatePtr& state = handle.state();
  const InodeId inode = handle.inode();
  if (handle.writes() || core_.options.read_ahead == 0 || !IsSmall(state->attr) || !state->IsClean()) return nullptr;
  const bool larger = state->attr.size > kSmallFileBytes;
  // Don't prefetch for an O_DIRECT open if the file exceeds kSmallFileBytes or a disk cache is in use. `shoal cache`
  // opens files with O_DIRECT, and its commands `show` and `drop` must not fill the disk cache.
  if ((larger || !core_.options.cache.empty()) && (handle.flags() & O_DIRECT)) return nullptr;
  std::shared_ptr<ReadAhead> bytes = Take(inode);
  const bool guessed = bytes != nullptr;
  if (!guessed && leases_.MayBeCached(inode)) return nullptr;
  if (!guessed) bytes = Fetch(state);
  core_.prefetched_used.Add(guessed ? 1 : 0);
  credit_ = std::min(credit_ + (guessed ? 2 * PriceOf(state->attr) : 1), kMaxFetched * kPrice);
  if (larger) ++unread_;
  Watch(bytes);
  last_open_ = Core::Now();
  seen_.insert(inode);
  ahead_.Reads(handle.cred(), inode);
  FetchSome(Guess(inode, guessed), handle.cred(), guessed);
  return bytes;
}

// A program that reads the middle of a file wants more than a header or an index, so count the file as read.
void FilePrefetcher::NoteRead(const InodeState& state, uint64_t offset, size_t length) {
  const uint64_t size = state.attr.size, middle = size / 2;
  if (size > kSmallFileBytes && size <= kWholeFileBytes && offset <= middle && middle - offset < length)
    unread_ = std::max(unread_ - 1, 0);
}

std::shared_ptr<ReadAhead> FilePrefetcher::Fetch(StatePtr state) {
  auto bytes = std::make_shared<ReadAhead>(core_, reader_, std::move(state));
  bytes->Expect();
  return bytes;
}

// Removes the file from fetched_ and returns its data. Returns null if it was not prefetched, or has changed since.
std::shared_ptr<ReadAhead> FilePrefetcher::Take(InodeId inode) {
  auto node = fetched_.extract(inode);
  if (!node) return nullptr;
  Fetched& file = node.mapped();
  spent_ -= file.price;
  return file.change == file.pin.state()->attr.change ? std::move(file.bytes) : nullptr;
}

bool FilePrefetcher::FollowsNeighbour(InodeId inode) const {
  return std::ranges::any_of(latest_, [inode](InodeId other) {
    return other && other != inode && std::max(other, inode).value - std::min(other, inode).value <= kReach;
  });
}

bool FilePrefetcher::FollowsInListing(InodeId inode) {
  return std::ranges::any_of(latest_, [&](InodeId other) {
    const std::vector<InodeId> next = ahead_.listings().After(other, kListedGap);
    return std::ranges::find(next, inode) != next.end();
  });
}

// Records the open of `inode`, and returns the files that may be opened next, the likeliest first.
std::vector<InodeId> FilePrefetcher::Guess(InodeId inode, bool guessed) {
  in_order_ = std::clamp(in_order_ + (FollowsInListing(inode) ? 1 : -1), 0, kMaxInOrder);
  const bool near = guessed || FollowsNeighbour(inode);
  std::shift_right(latest_.begin(), latest_.end(), 1);
  latest_.front() = inode;
  std::vector<InodeId> guesses;
  if (in_order_ >= kInOrder) {
    guesses = ahead_.listings().After(inode, kListedReach);
  } else if (near) {
    for (uint64_t step = 1; step <= kReach; ++step) {
      guesses.emplace_back(inode.value + step);
      guesses.emplace_back(inode.value - step);
    }
  }
  return guesses;
}

bool FilePrefetcher::IsWorthFetching(InodeId inode, const Cred& cred) const {
  if (seen_.contains(inode)) return false;
  const Attr* attr = core_.leases.Find(inode);
  return attr && IsSmall(*attr) && attr->nlink > 0 && MayAccess(*attr, cred, R_OK) && !core_.Find(inode) &&
         !leases_.MayBeCached(inode);
}

void FilePrefetcher::FetchSome(const std::vector<InodeId>& guesses, const Cred& cred, bool guessed) {
  const int most = std::min(credit_, kMaxFetched * kPrice - spent_);
  const Cred& acting = core_.session.Acting(cred);
  std::vector<InodeId> chosen;
  int price = 0;
  bool urgent = !guessed;
  for (size_t i = 0; i < guesses.size(); ++i) {
    // A file with hard links may appear in `guesses` twice, so skip one that is already chosen.
    if (!IsWorthFetching(guesses[i], acting) || std::ranges::find(chosen, guesses[i]) != chosen.end()) continue;
    const int more = PriceOf(*core_.leases.Find(guesses[i]));
    if (price + more > most) break;
    price += more;
    urgent |= i < kTogether;
    chosen.push_back(guesses[i]);
  }
  if (!urgent && price < kTogether * kPrice) return;
  for (const InodeId other : chosen) {
    const StatePtr state = core_.State(other);
    state->cred = cred;
    seen_.insert(other);
    fetched_[other] = {Pin(core_, state), Fetch(state), state->attr.change, Core::Now(), PriceOf(state->attr)};
    if (!state->locations.Cover(state->size())) ahead_.Locate(cred, other);
  }
  credit_ -= price;
  spent_ += price;
  core_.prefetched.Add(chosen.size());
}

void FilePrefetcher::Watch(const std::shared_ptr<ReadAhead>& bytes) {
  if (!std::exchange(bytes->watched, true)) watched_.push_back(bytes);
}

void FilePrefetcher::Tick() {
  std::vector<InodeId> unwanted;
  for (const auto& [inode, file] : fetched_) {
    if (Core::Now() - file.when > kLately) unwanted.push_back(inode);
  }
  for (const InodeId inode : unwanted) {
    Take(inode);
    // Allow the file to be prefetched again: a tree walk may come back to it after finishing a subdirectory.
    if (in_order_ >= kInOrder) seen_.erase(inode);
  }
  std::erase_if(watched_, [](const std::weak_ptr<ReadAhead>& one) {
    const std::shared_ptr<ReadAhead> bytes = one.lock();
    if (bytes) bytes->watched = bytes->Expire();
    return !bytes || !bytes->watched;
  });
  if (seen_.size() > kMaxSeen) seen_.clear();
  if (AreRead() || seen_.empty()) return;
  seen_ = {};
  latest_ = {};
  in_order_ = 0;
}

}  // namespace shoal::client

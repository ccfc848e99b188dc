#include "client/cache/small_files.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <vector>

#include "client/read/read_ahead.h"
#include "common/base/limits.h"

namespace shoal::client {
namespace {

constexpr uint64_t kReach = 32;      // inode numbers, to either side
constexpr size_t kMaxFetched = 256;  // 16 MiB at most
constexpr size_t kTogether = 8;      // fetches that share packets and wake-ups, while no program waits for them
constexpr size_t kMaxSeen = 100'000;

bool IsSmall(const Attr& attr) { return S_ISREG(attr.mode) && attr.size > 0 && attr.size <= kSmallFileBytes; }

}  // namespace

std::shared_ptr<ReadAhead> SmallFiles::Open(const Handle& handle) {
  const StatePtr& state = handle.state();
  const InodeId inode = handle.inode();
  if (handle.writes() || core_.options.read_ahead == 0 || !IsSmall(state->attr) || !state->IsClean()) return nullptr;
  std::shared_ptr<ReadAhead> bytes = Take(inode);
  const bool guessed = bytes != nullptr;
  if (!guessed && leases_.MayBeCached(inode)) return nullptr;
  if (!guessed) bytes = Fetch(state);
  core_.prefetched_used.Add(guessed ? 1 : 0);
  credit_ = std::min<int>(credit_ + (guessed ? 2 * kPrice : 1), kMaxFetched * kPrice);
  last_open_ = Core::Now();
  seen_.insert(inode);
  if (FollowsNeighbour(inode) || guessed) FetchAround(inode, handle.cred(), guessed ? kTogether : 1);
  return bytes;
}

std::shared_ptr<ReadAhead> SmallFiles::Fetch(StatePtr state) {
  auto bytes = std::make_shared<ReadAhead>(core_, reader_, std::move(state));
  bytes->Expect();
  return bytes;
}

// Null: it was not fetched, or has changed since.
std::shared_ptr<ReadAhead> SmallFiles::Take(InodeId inode) {
  auto node = fetched_.extract(inode);
  if (!node) return nullptr;
  Fetched& file = node.mapped();
  --file.state->pins;
  core_.DropIfUnused(file.state);
  return file.change == file.state->attr.change ? std::move(file.bytes) : nullptr;
}

bool SmallFiles::FollowsNeighbour(InodeId inode) {
  const bool follows = std::ranges::any_of(latest_, [inode](InodeId other) {
    return other && other != inode && std::max(other, inode).value - std::min(other, inode).value <= kReach;
  });
  std::shift_right(latest_.begin(), latest_.end(), 1);
  latest_.front() = inode;
  return follows;
}

bool SmallFiles::IsWorthFetching(InodeId inode, const Cred& cred) const {
  if (seen_.contains(inode)) return false;
  const Attr* attr = core_.leases.Find(inode);
  return attr && IsSmall(*attr) && attr->nlink > 0 && MayAccess(*attr, cred, R_OK) && !core_.Find(inode) &&
         !leases_.MayBeCached(inode);
}

// The nearest first.
void SmallFiles::FetchAround(InodeId inode, const Cred& cred, size_t at_least) {
  const size_t most = std::min<size_t>(static_cast<size_t>(credit_ / kPrice), kMaxFetched - fetched_.size());
  const Cred& acting = core_.session.Acting(cred);
  std::vector<InodeId> chosen;
  for (uint64_t step = 1; step <= kReach && chosen.size() < most; ++step) {
    for (const InodeId other : {InodeId(inode.value + step), InodeId(inode.value - step)}) {
      if (chosen.size() < most && IsWorthFetching(other, acting)) chosen.push_back(other);
    }
  }
  if (chosen.size() < at_least) return;
  for (const InodeId other : chosen) {
    const StatePtr state = core_.State(other);
    state->cred = cred;
    ++state->pins;
    credit_ -= kPrice;
    seen_.insert(other);
    fetched_[other] = {state, Fetch(state), state->attr.change, Core::Now()};
  }
  core_.prefetched.Add(chosen.size());
}

void SmallFiles::Tick() {
  std::vector<InodeId> unwanted;
  for (const auto& [inode, file] : fetched_) {
    if (Core::Now() - file.when > kLately) unwanted.push_back(inode);
  }
  for (const InodeId inode : unwanted) Take(inode);
  if (seen_.size() > kMaxSeen) seen_.clear();
  if (AreRead() || seen_.empty()) return;
  seen_ = {};
  latest_ = {};
}

}  // namespace shoal::client

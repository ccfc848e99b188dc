#include "client/cache/pending_invalidations.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "client/sync/mapped_stores.h"
#include "common/base/test_cap.h"

namespace shoal::client {
namespace {
const size_t kDropsAtOnce = TestCap<size_t>(64);  // concurrent invalidations; each may wait for a server
// AwaitAll stops waiting if no invalidation has finished for this long. By then, the kernel's cached names have timed
// out, even those that could not be invalidated.
constexpr Duration kDropsStuck = 3s;
}  // namespace

void PendingInvalidations::Add(std::vector<One> some) {
  if (core_.stopping) return;
  std::vector<InodeId> directories, open;
  for (One& one : some) {
    const InodeId inode = one.inode;
    const auto [found, is_new] = entries_.try_emplace(inode);
    Entry& entry = found->second;
    entry.again = entry.dropping;
    if (one.attr.inode) entry.one.attr = one.attr;
    if (is_new) entry.one = std::move(one);
    if (const StatePtr state = core_.Find(inode); state && !entry.pin.state()) {
      entry.pin = Pin(core_, state);
      state->lease.BeginDrop();
    }
    (entry.one.directory ? directories : entry.pin.state() ? open : queue_).push_back(inode);
  }
  new_directories_.insert(new_directories_.end(), directories.begin(), directories.end());
  queue_.insert(queue_.end(), directories.begin(), directories.end());
  queue_.insert(queue_.end(), open.begin(), open.end());
  progressed_ = Core::Now();
  for (size_t i = std::min(some.size(), kDropsAtOnce); i > 0 && workers_ < kDropsAtOnce; --i) {
    ++workers_;
    core_.tasks.Spawn(Work());
  }
}

void PendingInvalidations::LosePages(InodeState& state) {
  state.lease.Lose(state.attr, false, true);
  std::vector<One> one;
  one.push_back({state.inode, {}, S_ISDIR(state.attr.mode), {}});
  Add(std::move(one));
}

Task<bool> PendingInvalidations::AwaitTruncation(InodeId file, std::function<bool()> enough) {
  const StatePtr state = core_.Find(file);
  if (!state) co_return true;
  const SteadyTime until = Core::Now() + MappedStores::kAwaitsTruncation;
  // The next truncation may begin between two looks, so also watch the epoch, which each truncation raises.
  const uint64_t epoch = state->data_epoch;
  for (bool told = false; state->writes_blocked && state->data_epoch == epoch && !enough();) {
    if (core_.stopping) co_return false;
    if (core_.WritesBack(file) && (Core::Now() > until || Find(file))) {
      LosePages(*state);
      co_return false;
    }
    if (core_.WritesBack(file) && !std::exchange(told, true)) core_.tasks.Spawn(core_.DelayRecall(file));
    co_await core_.loop.Sleep(1ms);
  }
  co_return true;
}

Task<void> PendingInvalidations::Work() {
  while (core_.inheriting) co_await core_.gate.WaitForChange();
  while (!queue_.empty() && !core_.stopping) {
    const InodeId inode = queue_.back();
    queue_.pop_back();
    co_await DropOne(inode);
  }
  if (queue_.empty()) queue_.shrink_to_fit();
  if (entries_.empty()) new_directories_ = std::vector<InodeId>();
  --workers_;
  dropped_.WakeAll();
}

// Invalidates the kernel's caches of one inode. Does nothing if another task is already doing that.
Task<void> PendingInvalidations::DropOne(InodeId inode) {
  const auto found = entries_.find(inode);
  if (found == entries_.end() || found->second.dropping) co_return;
  Entry& entry = found->second;
  entry.dropping = true;
  do {
    entry.again = false;
    if (entry.one.attr.inode) caches_.Exposed(entry.one.attr);
    // While the client is still returning the file's lease, it serves reads under that lease. These would refill the
    // kernel's cache after the invalidation, so wait until the lease is returned.
    const StatePtr state = entry.pin.state();
    while (state && core_.WritesBack(inode) && !core_.stopping) co_await state->progress.Wait();
    co_await caches_.Drop(inode, entry.one.directory);
  } while (entry.again && !core_.stopping);
  const Pin pin = std::move(entry.pin);
  entries_.erase(inode);
  core_.ending.Dropped(inode);
  progressed_ = Core::Now();
  dropped_.WakeAll();
  if (pin.state()) pin.state()->lease.EndDrop();
}

Task<void> PendingInvalidations::Drop(InodeId inode) {
  for (auto found = entries_.find(inode); found != entries_.end() && !core_.stopping; found = entries_.find(inode)) {
    if (!found->second.dropping) core_.tasks.Spawn(DropOne(inode));
    if (entries_.contains(inode)) co_await dropped_.Wait();
  }
}

Task<void> PendingInvalidations::AwaitAll() {
  while (!entries_.empty() && !core_.stopping && Core::Now() < progressed_ + kDropsStuck)
    co_await core_.loop.Sleep(5ms);
}

}  // namespace shoal::client

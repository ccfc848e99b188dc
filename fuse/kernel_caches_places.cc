// The part of KernelCaches that keeps each directory at its true place in the kernel.
#include <algorithm>

#include "fuse/kernel_caches.h"
#include "fuse/mount_fs.h"

namespace shoal::fuse {
namespace {

// How long a probe may take before its lock counts as held. Only the longer wait leads to a new number.
constexpr Duration kFirstProbe = 5ms, kLastProbe = 100ms;

struct SavedPlace {
  uint64_t node, parent;
};

}  // namespace

void KernelCaches::InheritPlaces() {
  for (Record& record : fs_.ledger().Inherit(RecordKind::kPlace)) {
    const auto [node, parent] = record.body<SavedPlace>();
    places_[node] = {parent, record.text<SavedPlace>(), std::move(record)};
  }
}

// Whether the kernel can let a directory appear in another parent. It forgets one of which nothing is in use when the
// old name is dropped. Else it needs two locks, and only tries to get them (__d_unalias() in Linux's fs/dcache.c): the
// old parent's, and that of all renames between directories, which `thread` may hold itself.
Task<bool> KernelCaches::CanMove(uint64_t directory, uint32_t thread) {
  Call old;
  old.node = places_[directory].parent;
  old.name = places_[directory].name;
  const CallPtr call = Begin(std::move(old));
  bool late = false;
  const auto timer = WakeLater(&late);
  while (!call->done && !late && *alive_) co_await changed_.Wait();
  if (call->done && !renames_.any() && !MayBeRenaming(thread) && walks_.StateOf(thread) != PathWalks::State::kRefused)
    co_return true;
  while (places_.contains(directory) && !late && *alive_) co_await changed_.Wait();  // FORGET comes at once
  co_return !places_.contains(directory);
}

// Called during a lookup. The kernel locks the parent to look up a name that it lacks, but not to check one that it
// has. A notification waits for that lock, or fails for a missing name (fuse_reverse_inval_entry() in Linux's
// fs/fuse/dir.c).
Task<bool> KernelCaches::HasArrived(uint64_t directory, Duration limit) {
  Call probe;
  probe.nodes = {places_[directory].parent};
  probe.names = {kernel_.expires_names ? places_[directory].name : "/"};  // an older kernel would drop the true name
  const std::vector<CallPtr> calls = {Begin(std::move(probe))};
  co_await WaitFor(calls, limit);
  co_return AreDone(calls) && (calls.front()->known || !kernel_.expires_names);
}

// Any other thread can take the locks that a move needs, and the kernel reports no failure. It repeats the path walk
// once, and only then gives ESTALE.
Task<KernelCaches::Move> KernelCaches::PlanMove(uint64_t directory, uint64_t parent, uint32_t thread) {
  const auto known = places_.find(directory);
  if (known == places_.end() || fd_ < 0) co_return Move::kNone;
  if (known->second.parent != parent) {
    // The kernel can't put a directory below what it takes for its own subdirectory (ELOOP).
    if (std::ranges::count(LineOf(parent), directory) > 0) co_return Move::kRefused;
    const bool can_move = co_await CanMove(directory, thread);
    co_return can_move ? Move::kTry : Move::kRefused;
  }
  if (!known->second.moving) co_return Move::kNone;
  const bool repeated = walks_.StateOf(thread) != PathWalks::State::kNew;
  const bool arrived = co_await HasArrived(directory, repeated ? kLastProbe : kFirstProbe);
  if (arrived) co_return Move::kNone;
  co_return repeated ? Move::kRefused : Move::kTry;
}

Task<void> KernelCaches::Place(InodeId directory, uint64_t parent, std::string name, uint32_t thread) {
  while (directory != fs_.root() && *alive_) {
    if (dead_.contains(fs_.NodeOf(directory))) fs_.nodes().Renumber(directory);
    const uint64_t node = fs_.NodeOf(directory);
    Move move = co_await PlanMove(node, parent, thread);
    if (fs_.NodeOf(directory) != node) continue;  // the number that counts now has a place of its own
    if (!places_.contains(node)) move = Move::kNone;
    if (move != Move::kRefused) {
      Placed(directory, parent, name);
      places_[node].moving = move == Move::kTry;
      if (move == Move::kTry) walks_.Note(thread, PathWalks::State::kTried);
      co_return;
    }
    walks_.Note(thread, PathWalks::State::kRefused);
    fs_.nodes().Renumber(directory);  // it has two places in the kernel until nothing is in use at the old one
    if (!DropNames()) co_await ExpireNames(directory);
    DropAttributes(directory);
  }
}

bool KernelCaches::PlacedNow(InodeId directory, uint64_t parent, const std::string& name) {
  if (dead_.contains(fs_.NodeOf(directory))) return false;
  const auto known = places_.find(fs_.NodeOf(directory));
  if (known != places_.end()) return known->second.parent == parent;
  Placed(directory, parent, name);
  return true;
}

void KernelCaches::Placed(InodeId directory, uint64_t parent, std::string_view name) {
  const uint64_t node = fs_.NodeOf(directory);
  places_[node] = {parent, std::string(name), fs_.ledger().Put(RecordKind::kPlace, SavedPlace{node, parent}, name)};
}

void KernelCaches::Died(InodeId inode) {
  if (places_.contains(fs_.NodeOf(inode))) dead_.insert(fs_.NodeOf(inode));
}

std::vector<uint64_t> KernelCaches::LineOf(uint64_t directory) const {
  std::vector<uint64_t> line = {directory};
  // The size: answers that did not reach the kernel can leave a circle.
  for (auto at = places_.find(directory); at != places_.end() && line.size() <= places_.size();
       at = places_.find(line.back())) {
    line.push_back(at->second.parent);
  }
  return line;
}

std::string KernelCaches::NameOf(uint64_t directory) const {
  const auto place = places_.find(directory);
  return place == places_.end() ? std::string() : place->second.name;
}

void KernelCaches::Renamed(InodeId inode, uint64_t parent, std::string_view name) {
  if (places_.contains(fs_.NodeOf(inode))) Placed(inode, parent, name);
}

}  // namespace shoal::fuse

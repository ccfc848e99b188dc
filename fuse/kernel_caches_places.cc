// The part of KernelCaches that keeps each directory at its true place in the kernel.
#include <algorithm>

#include "fuse/kernel_caches.h"
#include "fuse/mount_fs.h"

namespace shoal::fuse {
namespace {

// How long a notification may take before its lock counts as held. Only the longer wait leads to a new number.
constexpr Duration kShortWait = 5ms, kLongWait = 250ms;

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

// A walk is repeated only once. So it may risk a move only if its last one, of any directory, is known to have worked.
bool KernelCaches::HasAttemptLeft(uint32_t thread) const {
  const PathWalks::State state = walks_.StateOf(thread);
  if (state != PathWalks::State::kTried) return state == PathWalks::State::kNew;
  const auto last = places_.find(walks_.LastMet(thread));
  if (last == places_.end()) return false;
  const CallPtr& probe = last->second.probe;
  return !last->second.moving || (kernel_.expires_names && probe && probe->done && probe->known);
}

// Whether the kernel can let a directory appear in another parent. It forgets one of which nothing is in use when the
// old name is dropped. Else it needs two locks, and only tries to get them (__d_unalias() in Linux's fs/dcache.c): the
// old parent's, and that of all renames between directories, which `thread` may hold itself.
Task<bool> KernelCaches::CanMove(uint64_t directory, uint32_t thread) {
  Call old;
  old.node = places_[directory].parent;
  old.name = places_[directory].name;
  const std::vector<CallPtr> calls = {Begin(std::move(old))};
  if (!renames_.any() && !MayBeRenaming(thread) && walks_.StateOf(thread) != PathWalks::State::kRefused) {
    co_await WaitFor(calls, kLongWait);
    if (AreDone(calls) && !renames_.any() && HasAttemptLeft(thread)) co_return true;
  }
  bool late = false;
  const auto timer = WakeLater(&late);
  while (places_.contains(directory) && !late && *alive_) co_await changed_.Wait();  // FORGET comes at once
  co_return !places_.contains(directory);
}

// It waits for the parent's lock, and fails for a missing name (fuse_reverse_inval_entry() in Linux's fs/fuse/dir.c).
KernelCaches::CallPtr KernelCaches::BeginProbe(const Spot& spot) {
  Call probe;
  probe.nodes = {spot.parent};
  probe.names = {kernel_.expires_names ? spot.name : "/"};  // an older kernel would drop the true name
  return Begin(std::move(probe));
}

// Any other thread can take the locks that a move needs, and the kernel reports no failure. It repeats the path walk
// once, and only then gives ESTALE. A walk locks the parent for a name that the kernel lacks, but not to check one that
// it has. Calls like mkdir lock it in both cases; for them the probe that followed the move decides.
Task<KernelCaches::Move> KernelCaches::CheckMove(uint64_t directory, uint32_t thread) {
  const bool repeated = walks_.StateOf(thread) != PathWalks::State::kNew;
  const std::vector<CallPtr> probes = {BeginProbe(places_[directory])};
  co_await WaitFor(probes, repeated && places_[directory].probe ? kLongWait : kShortWait);
  const auto spot = places_.find(directory);
  if (spot == places_.end() || !spot->second.moving) co_return Move::kNone;
  const CallPtr earlier = spot->second.probe;
  if (!earlier) {
    const bool same_attempt = walks_.StateOf(thread) == PathWalks::State::kTried && walks_.LastMet(thread) == directory;
    co_return same_attempt || HasAttemptLeft(thread) ? Move::kTry : Move::kRefused;
  }
  const auto found = [](const CallPtr& probe) { return probe->done && probe->known; };
  if (kernel_.expires_names ? found(probes.front()) || found(earlier) : AreDone(probes)) co_return Move::kNone;
  co_return repeated ? Move::kRefused : Move::kTry;
}

Task<KernelCaches::Move> KernelCaches::PlanMove(uint64_t directory, uint64_t parent, std::string name,
                                                uint32_t thread) {
  const auto known = places_.find(directory);
  if (known == places_.end() || fd_ < 0) co_return Move::kNone;
  if (known->second.parent == parent) {
    if (!known->second.moving) co_return Move::kNone;
    if (known->second.name != name) co_return Move::kTry;
    co_return co_await CheckMove(directory, thread);
  }
  // The kernel can't put a directory below what it takes for its own subdirectory (ELOOP).
  if (std::ranges::count(LineOf(parent), directory) > 0) co_return Move::kRefused;
  const bool can_move = co_await CanMove(directory, thread);
  co_return can_move ? Move::kTry : Move::kRefused;
}

Task<void> KernelCaches::Place(InodeId directory, uint64_t parent, std::string name, uint32_t thread) {
  while (directory != fs_.root() && *alive_) {
    if (dead_.contains(fs_.NodeOf(directory))) fs_.nodes().Renumber(directory);
    const uint64_t node = fs_.NodeOf(directory);
    Move move = co_await PlanMove(node, parent, name, thread);
    if (fs_.NodeOf(directory) != node) continue;  // the number that counts now has a place of its own
    if (!places_.contains(node)) move = Move::kNone;
    if (move != Move::kNone) walks_.Meets(thread, node);
    if (move != Move::kRefused) {
      Placed(directory, parent, name);
      Spot& spot = places_[node];
      spot.moving = move == Move::kTry;
      if (spot.moving) spot.probe = BeginProbe(spot);
      co_return;
    }
    walks_.Refused(node);
    Declined(node);
    fs_.nodes().Renumber(directory);  // it has two places in the kernel until nothing is in use at the old one
    if (!DropNames()) co_await ExpireNames(directory);
    DropAttributes(directory);
  }
}

void KernelCaches::Declined(uint64_t node) {
  if (const auto spot = places_.find(node); spot != places_.end()) spot->second.probe.reset();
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

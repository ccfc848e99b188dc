#include "fuse/kernel/directory_moves.h"

#include <algorithm>

namespace shoal::fuse {
namespace {

struct SavedPlace {
  uint64_t node, parent;
};

bool HasFoundName(const Notification& probe) { return probe.done && probe.known; }

}  // namespace

void DirectoryMoves::Inherit() {
  for (Record& record : ledger_.Inherit(RecordKind::kPlace)) {
    const auto [node, parent] = record.body<SavedPlace>();
    dentries_[node] = {parent, record.text<SavedPlace>(), std::move(record)};
  }
}

DirectoryMoves::Step DirectoryMoves::Plan(uint64_t directory, uint64_t parent, const std::string& name) const {
  const Dentry* known = Find(directory);
  if (!known) return Step::kNone;
  if (known->parent == parent) {
    if (!known->moving) return Step::kNone;
    return known->name == name ? Step::kProbe : Step::kTry;
  }
  // Refuse if, in the kernel's cache, the new parent lies below `directory`: that move would fail with ELOOP.
  return std::ranges::count(LineOf(parent), directory) > 0 ? Step::kRefused : Step::kDropOldName;
}

// Returns whether the kernel has a chance to get the locks for moving a directory's dentry to a new parent. It only
// try-locks the old parent and the mutex for cross-directory renames (__d_unalias() in Linux's fs/dcache.c), so the
// move fails during any such rename, including the walker's own. If the walker's call is unknown, the move is tried,
// and the repeated walk shows whether it has failed. No move is needed if nothing in the directory is in use: the
// kernel then forgets the directory together with its old name.
bool DirectoryMoves::MayGetLocks(const Walker& walker) const {
  return !renames_.any() && !walker.call.IsRename() && walks_.StateOf(walker) != PathWalks::State::kRefused;
}

DirectoryMoves::Step DirectoryMoves::AfterDrop(const Walker& walker, const Notification& drop) const {
  return drop.done && !renames_.any() && HasAttemptLeft(walker) ? Step::kTry : Step::kRefused;
}

// Returns whether the thread's path walk can afford a failed directory move. The kernel retries a walk only once after
// ESTALE, so the walk's previous move, of any directory, must be known to have worked.
bool DirectoryMoves::HasAttemptLeft(const Walker& walker) const {
  const PathWalks::State state = walks_.StateOf(walker);
  if (state != PathWalks::State::kTried) return state == PathWalks::State::kNew;
  const Dentry* last = Find(walks_.LastMet(walker.thread));
  return last && (!last->moving || (kernel_.expires_names && last->probe && HasFoundName(*last->probe)));
}

// Returns the name to invalidate in order to test whether the kernel has moved the directory. An invalidation waits for
// the parent's lock, and fails if the kernel lacks the name (fuse_reverse_inval_entry() in Linux's fs/fuse/dir.c).
// Without FUSE_EXPIRE_ONLY, invalidating the real name would remove the dentry. So on such kernels this returns "/",
// which matches no entry and only tests whether the parent's lock is free.
std::string DirectoryMoves::ProbeName(uint64_t directory) const {
  return kernel_.expires_names ? NameOf(directory) : "/";
}

// Decides whether the kernel's last attempt to move the directory's dentry worked. A move fails if another thread holds
// one of its locks, and the kernel does not tell the mount: it repeats the path walk once, and then returns ESTALE.
//
// After a failed move, the kernel lacks the new name, and holds the parent's lock while it looks the name up. After a
// successful move, it only revalidates the name, without that lock. So the move has worked if the invalidation `probe`
// got the parent's lock. Calls like mkdir hold that lock in both cases; for them, the invalidation that was sent right
// after the move (Dentry::probe) decides.
DirectoryMoves::Step DirectoryMoves::AfterProbe(uint64_t directory, const Walker& walker, bool repeated,
                                                const Notification& probe) const {
  const Dentry* dentry = Find(directory);
  if (!dentry || !dentry->moving) return Step::kNone;
  if (!dentry->probe) {
    const bool same_attempt =
        walks_.StateOf(walker) == PathWalks::State::kTried && walks_.LastMet(walker.thread) == directory;
    return same_attempt || HasAttemptLeft(walker) ? Step::kTry : Step::kRefused;
  }
  if (kernel_.expires_names ? HasFoundName(probe) || HasFoundName(*dentry->probe) : probe.done) return Step::kNone;
  return repeated ? Step::kRefused : Step::kTry;
}

DirectoryMoves::Step DirectoryMoves::Conclude(Step step, uint64_t directory, uint64_t parent, const std::string& name,
                                              const Walker& walker) {
  if (!Find(directory)) step = Step::kNone;
  if (step != Step::kNone) walks_.Meets(walker, directory);
  if (step == Step::kRefused) {
    walks_.Refused(directory);
    Declined(directory);
  } else {
    Placed(directory, parent, name);
    dentries_[directory].moving = step == Step::kTry;
  }
  return step;
}

bool DirectoryMoves::PlacedNow(uint64_t directory, uint64_t parent, const std::string& name) {
  if (IsDead(directory)) return false;
  if (const Dentry* known = Find(directory)) return known->parent == parent;
  Placed(directory, parent, name);
  return true;
}

void DirectoryMoves::Placed(uint64_t directory, uint64_t parent, std::string_view name) {
  const SavedPlace saved{directory, parent};
  dentries_[directory] = {parent, std::string(name), ledger_.Put(RecordKind::kPlace, saved, name)};
}

void DirectoryMoves::Renamed(uint64_t node, uint64_t parent, std::string_view name) {
  if (Find(node)) Placed(node, parent, name);
}

void DirectoryMoves::Died(uint64_t node) {
  if (Find(node)) dead_.insert(node);
}

void DirectoryMoves::Declined(uint64_t node) {
  if (Find(node)) Follow(node, nullptr);
}

bool DirectoryMoves::Forgotten(uint64_t node) {
  const bool known = dentries_.erase(node) > 0;
  dead_.erase(node);
  return known;
}

const DirectoryMoves::Dentry* DirectoryMoves::Find(uint64_t directory) const {
  const auto found = dentries_.find(directory);
  return found == dentries_.end() ? nullptr : &found->second;
}

std::vector<uint64_t> DirectoryMoves::LineOf(uint64_t directory) const {
  std::vector<uint64_t> line = {directory};
  // Limit the length, because answers that never reached the kernel can leave a cycle of parents.
  for (const Dentry* at = Find(directory); at && line.size() <= dentries_.size(); at = Find(line.back()))
    line.push_back(at->parent);
  return line;
}

}  // namespace shoal::fuse

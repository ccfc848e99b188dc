// DirectoryMoves: decides how the kernel learns that another mount has moved a directory (docs/internals/kernel.md).
#pragma once

#include <cstdint>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/base/under_way.h"
#include "fuse/kernel/kernel_traits.h"
#include "fuse/kernel/notifier.h"
#include "fuse/kernel/path_walks.h"
#include "fuse/state/ledger.h"

namespace shoal::fuse {

// The kernel caches a directory under one name only. If a lookup finds the directory under a new parent, the mount
// first invalidates the old name. If something in the directory is still in use, the kernel then moves its dentry to
// the new name. If the kernel can't (ESTALE), the mount gives the directory a new node id.
//
// This state machine decides those steps, and itself sends nothing and waits for nothing. For each lookup, its owner
// calls Plan, performs the returned step, reports the outcome, and ends with Conclude. Directories are identified by
// their FUSE node ids. Owned by KernelCaches, and used on the mount's event loop.
class DirectoryMoves {
 public:
  enum class Step {
    kNone,     // answering the lookup gives the directory no new parent in the kernel's cache
    kTry,      // answering the lookup makes the kernel try to move the directory
    kRefused,  // the kernel can't move the directory, so it needs a new node id
    // Invalidate the directory's old name in the kernel, then call AfterDrop if MayGetLocks returns true. Unless
    // AfterDrop returns kTry, wait for the kernel's FORGET and call AfterForget.
    kDropOldName,
    kProbe,  // check whether the move worked: invalidate the name from ProbeName, then call AfterProbe
  };
  // The parent and name under which a directory was last reported to the kernel.
  struct Dentry {
    uint64_t parent = 0;
    std::string name;
    Record record;
    bool moving = false;  // the kernel was asked to move the dentry to this name, and may have failed
    // The invalidation that tests whether the kernel has moved the dentry. Null if the kernel did not use the lookup
    // answer that asked for the move.
    NotificationPtr probe{};
  };

  // `kernel` must outlive this object.
  DirectoryMoves(Ledger& ledger, const KernelTraits& kernel)
      : ledger_(ledger), kernel_(kernel), dead_(ledger, RecordKind::kDead) {}
  void Inherit();

  // Returns the first step to take before answering a lookup of `name` in `parent` with `directory`.
  Step Plan(uint64_t directory, uint64_t parent, const std::string& name) const;
  bool MayGetLocks(const Walker& walker) const;
  Step AfterDrop(const Walker& walker, const Notification& drop) const;
  Step AfterForget(uint64_t directory) const { return Find(directory) ? Step::kRefused : Step::kTry; }
  // Returns the name to invalidate in the directory's parent, to test whether the kernel has moved the directory there.
  std::string ProbeName(uint64_t directory) const;
  bool IsRepeated(const Walker& walker) const { return walks_.StateOf(walker) != PathWalks::State::kNew; }
  // Returns the next step once the invalidation `probe` has tested whether the kernel has moved the directory.
  // `repeated` says that the kernel is retrying this path walk: pass what IsRepeated returned before the probe was
  // sent.
  Step AfterProbe(uint64_t directory, const Walker& walker, bool repeated, const Notification& probe) const;
  // Records the outcome of a lookup that found `directory`. `step` must be kNone, kTry or kRefused. Returns `step`, or
  // kNone if the kernel does not have the directory cached. After kTry, the caller sends an invalidation that tests
  // whether the kernel has moved the directory, and passes it to Follow.
  Step Conclude(Step step, uint64_t directory, uint64_t parent, const std::string& name, const Walker& walker);
  void Follow(uint64_t directory, NotificationPtr probe) { dentries_.at(directory).probe = std::move(probe); }
  // Records the directory's parent and name for a readdir answer, which can't wait for the kernel to move a directory.
  // Returns false if the kernel has it cached under another parent or has removed it, so that it needs a lookup.
  bool PlacedNow(uint64_t directory, uint64_t parent, const std::string& name);

  void WalkEnded(uint32_t thread) { walks_.Ended(thread); }

  // Returns the counter of cross-directory renames in progress. During such a rename, a lookup can't make the kernel
  // move a directory's dentry.
  UnderWay& renames() { return renames_; }
  // Records that the kernel has the directory under this name, as after its own mkdir or rename.
  void Placed(uint64_t directory, uint64_t parent, std::string_view name);
  void Renamed(uint64_t node, uint64_t parent, std::string_view name);
  // Records that the directory was removed through this mount. The kernel then marks the inode as dead (S_DEAD) for as
  // long as anybody holds it, so if the directory is restored from the trash, it needs a new node id.
  void Died(uint64_t node);
  bool IsDead(uint64_t node) const { return dead_.contains(node); }
  // Records that the kernel has not used a lookup answer with this node id. If the name had another inode before, the
  // kernel now repeats the lookup.
  void Declined(uint64_t node);
  // Drops the state of a node that the kernel has forgotten. Returns whether it was a directory.
  bool Forgotten(uint64_t node);

  const Dentry* Find(uint64_t directory) const;
  // Returns `directory` followed by its ancestors, as far as they were reported to the kernel.
  std::vector<uint64_t> LineOf(uint64_t directory) const;
  std::string NameOf(uint64_t directory) const { return Find(directory) ? Find(directory)->name : std::string(); }

 private:
  bool HasAttemptLeft(const Walker& walker) const;

  Ledger& ledger_;
  const KernelTraits& kernel_;
  PathWalks walks_;
  std::unordered_map<uint64_t, Dentry> dentries_;
  SavedSet dead_;
  UnderWay renames_;
};

}  // namespace shoal::fuse

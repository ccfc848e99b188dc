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

// The kernel knows a directory by one name. If a lookup finds it under another, the old one goes first; if something
// there is in use, the kernel takes it along to the new one. Where it can't (ESTALE), the directory gets a new number.
//
// A state machine that sends nothing and waits for nothing. For each lookup, its owner calls Plan, does the step that
// it is given, reports the outcome, and ends with Conclude. Directories go by the kernel's numbers.
// Owner: KernelCaches; on the loop. No errors.
class DirectoryMoves {
 public:
  enum class Step {
    kNone,         // the answer moves nothing
    kTry,          // the answer makes the kernel try to move the directory
    kRefused,      // the kernel can't move it, so it needs a new number
    kDropOldName,  // then AfterDrop, if MayGetLocks; unless that gives kTry, wait for FORGET and call AfterForget
    kProbe,        // send the notification that ProbeName describes, then AfterProbe
  };
  // Where the kernel was last told that a directory is.
  struct Dentry {
    uint64_t parent = 0;
    std::string name;
    Record record;
    bool moving = false;      // the kernel was asked to move it here, and may have failed
    NotificationPtr probe{};  // follows that attempt; null if the kernel has declined
  };

  // `kernel` outlives this.
  DirectoryMoves(Ledger& ledger, const KernelTraits& kernel, SystemCalls calls = {})
      : ledger_(ledger), kernel_(kernel), calls_(calls), walks_(calls), dead_(ledger, RecordKind::kDead) {}
  void Inherit();

  // `thread` has asked for the name, and is about to be told that it is this directory.
  Step Plan(uint64_t directory, uint64_t parent, const std::string& name) const;
  bool MayGetLocks(uint32_t thread) const;
  Step AfterDrop(uint32_t thread, const Notification& drop) const;
  Step AfterForget(uint64_t directory) const { return Find(directory) ? Step::kRefused : Step::kTry; }
  // The name to expire in the directory's parent.
  std::string ProbeName(uint64_t directory) const;
  bool IsRepeated(uint32_t thread) const { return walks_.StateOf(thread) != PathWalks::State::kNew; }
  // `repeated`: IsRepeated before the probe.
  Step AfterProbe(uint64_t directory, uint32_t thread, bool repeated, const Notification& probe) const;
  // Takes one of the first three steps, and gives the one that holds now. After kTry, a probe is sent for Follow.
  Step Conclude(Step step, uint64_t directory, uint64_t parent, const std::string& name, uint32_t thread);
  void Follow(uint64_t directory, NotificationPtr probe) { dentries_.at(directory).probe = std::move(probe); }
  // For a listing, which can't wait. False: the directory must be looked up.
  bool PlacedNow(uint64_t directory, uint64_t parent, const std::string& name);

  // Those between two directories. The kernel takes no directory along meanwhile.
  UnderWay& renames() { return renames_; }
  // The kernel has made or moved it itself.
  void Placed(uint64_t directory, uint64_t parent, std::string_view name);
  void Renamed(uint64_t node, uint64_t parent, std::string_view name);
  // The kernel has removed it itself. It refuses such a directory for as long as anybody holds it (S_DEAD), so one that
  // comes back from the trash gets a new number.
  void Died(uint64_t node);
  bool IsDead(uint64_t node) const { return dead_.contains(node); }
  // The kernel has not used an answer with this number. If the name had another inode before, it now asks again.
  void Declined(uint64_t node);
  // Whether it was a directory.
  bool Forgotten(uint64_t node);

  const Dentry* Find(uint64_t directory) const;
  // A directory and its ancestors, as far as the kernel was told of them; and the name of one of them.
  std::vector<uint64_t> LineOf(uint64_t directory) const;
  std::string NameOf(uint64_t directory) const { return Find(directory) ? Find(directory)->name : std::string(); }

 private:
  bool HasAttemptLeft(uint32_t thread) const;

  Ledger& ledger_;
  const KernelTraits& kernel_;
  SystemCalls calls_;
  PathWalks walks_;
  std::unordered_map<uint64_t, Dentry> dentries_;
  SavedSet dead_;
  UnderWay renames_;
};

}  // namespace shoal::fuse

// PinnedFiles: keeps open the files that the kernel holds without having opened them.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "common/base/event_loop.h"
#include "common/os/descriptor.h"
#include "fuse/mounting/file_pins.h"
#include "fuse/state/pin_suspects.h"

namespace shoal::fuse {

class MountFs;

// A bind mount or an O_PATH descriptor must still open its file after the last name has gone, but the metaserver keeps
// only open files. Keeping all that the kernel has looked up would hold their space for as long as a mount is frozen.
// So before a file may lose a name, this class searches /proc for such pins, and opens their files. Of a symbolic link,
// it keeps the target. PinSuspects limits what the searches cost.
//
// Owner: MountFs; on the mount's loop. No errors: a file that can't be opened is not kept.
class PinnedFiles {
 public:
  explicit PinnedFiles(MountFs& fs);

  PinSuspects& suspects() { return suspects_; }

  // Comes before a name is removed here, and before another mount may remove one. Takes a second at most.
  Task<void> Refresh();
  // The same when another mount may remove a name in a directory: it searches only if a file has lately had no lease.
  Task<void> RefreshUnleased();
  // Comes last when the file's lease was lost. Until it ends, the client claims that lease from the next metaserver, so
  // that no removal overtakes the open of a pinned file.
  Task<void> AwaitKept(InodeId file);
  // The kernel has a file without a lease, so no recall will come before its removal. Plans a complete search.
  void SearchSoon();
  // Of a pinned symbolic link; or null.
  const std::string* TargetOf(InodeId link) const;
  // An earlier worker had the file open under this number. Does nothing unless that was for a pin.
  void Inherit(InodeId file, uint64_t number);
  // The kernel has forgotten the file, so nothing pins it.
  void Release(InodeId file);
  // The files are released with all others.
  void Stop();
  Task<void> Join() { return tasks_.Join(); }  // after Stop, and the engine's

 private:
  // Of the FileHandle. The kernel's requests never get so far.
  static uint64_t NumberOf(InodeId file) { return ~file.value; }
  bool IsDue();
  void BeginSearch();
  Task<void> Search();
  Task<void> SearchOnce();
  Task<Result<std::string>> Open(FilePin pin);
  Task<void> Keep(FilePin pin, bool by_descriptor);
  Task<void> AwaitSearch(bool with_opens);
  void PlanSearch(Duration least);
  void BeginPlanned();

  MountFs& fs_;
  Descriptor table_;           // /proc/self/mountinfo
  bool table_changed_ = true;  // since the last search began
  PinSuspects suspects_;
  // Until then, the kernel may reach a file without a lease by a cached name. A complete search after that clears it.
  std::optional<SteadyTime> unleased_until_;
  uint64_t wanted_ = 0, ended_ = 0;  // count the searches; one is under way while they differ
  SteadyTime begun_at_{};
  bool stopped_ = false;
  std::unordered_map<InodeId, std::string> kept_;  // with the target of each symbolic link
  std::unordered_set<InodeId> opening_;
  bool opens_hang_ = false;  // Refresh has waited in vain for those that are under way
  std::unique_ptr<EventLoop::Timer> planned_;
  SteadyTime planned_for_{};
  WaitList searched_;
  TaskGroup tasks_;
};

}  // namespace shoal::fuse

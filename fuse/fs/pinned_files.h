// PinnedFiles: keeps files open at the metaserver while a bind mount or an O_PATH descriptor refers to them.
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

// A bind mount or an O_PATH descriptor "pins" a file: it refers to the file without opening it, and must still work
// after the file's last name is removed. But the metaserver keeps a nameless file only while it is open. Keeping every
// file that the kernel has looked up would tie up their space for as long as a mount is frozen. So before a file may
// lose a name, this class searches /proc for pins, and opens the pinned files. For a symbolic link, it saves the
// target. PinSuspects limits the cost of the searches.
//
// Owned by MountFs, and used on the mount's event loop. No function fails: a file that can't be opened is not kept.
class PinnedFiles {
 public:
  explicit PinnedFiles(MountFs& fs);

  PinSuspects& suspects() { return suspects_; }

  // Searches /proc for pinned files, if a search is due, and opens them. Call it before this mount removes a name, and
  // before another mount may remove one. Waits for a second at most.
  Task<void> Refresh();
  // Calls Refresh, but only if the kernel has recently had a file without a lease, whose removal no recall would
  // announce. Call it before another mount may remove a name from a directory.
  Task<void> RefreshUnleased();
  // Searches for pins, and waits until `file` has been opened if it is pinned. This is the last step after the file's
  // lease was lost. Until it returns, the client still claims that lease from the next metaserver, so that no removal
  // can come before the open.
  Task<void> AwaitKept(InodeId file);
  // Schedules a search of all processes for pins. Call it when the kernel has a file without a lease, because no recall
  // will then announce the file's removal.
  void SearchSoon();
  // Returns the saved target of a pinned symbolic link, or null if `link` is not pinned.
  const std::string* TargetOf(InodeId link) const;
  // Takes over a file that an earlier worker process had open with the handle `number`. Does nothing unless that handle
  // was opened for a pin.
  void Inherit(InodeId file, uint64_t number);
  // Closes the handle that was kept for `file`, if any. Call it when nothing pins the file any more, as when the kernel
  // has forgotten it.
  void Release(InodeId file);
  // Stops searching. The kept files stay open, and are released together with the mount's other handles.
  void Stop();
  Task<void> Join() { return tasks_.Join(); }  // call after Stop, and after the engine has stopped

 private:
  // Returns the FileHandle::number for a pinned file. Other handles are numbered by the kernel's request ids, which
  // never get this high.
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
  bool table_changed_ = true;  // the mount table has changed since the last search began
  PinSuspects suspects_;
  // Until this time, the kernel may reach a file that has no lease through a cached name. Cleared by a search of all
  // processes that begins after this time.
  std::optional<SteadyTime> unleased_until_;
  uint64_t wanted_ = 0, ended_ = 0;  // searches requested and finished; one runs while they differ
  SteadyTime begun_at_{};
  bool stopped_ = false;
  std::unordered_map<InodeId, std::string> kept_;  // the pinned inodes, each with its target if it is a symlink
  std::unordered_set<InodeId> opening_;
  bool opens_hang_ = false;  // Refresh has timed out on the opens in opening_, so don't wait for them again
  std::unique_ptr<EventLoop::Timer> planned_;
  SteadyTime planned_for_{};
  WaitList searched_;
  TaskGroup tasks_;
};

}  // namespace shoal::fuse

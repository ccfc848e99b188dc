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
// after the file's last name is removed. But the metaserver keeps a nameless file only while it is open. If it kept
// every file that the kernel has looked up, a hung mount would keep their space from being freed. So before a file may
// lose a name, this class searches /proc for pins, and opens the pinned files. For a symbolic link, it saves the
// target. PinSuspects limits the cost of the searches.
//
// Owned by MountFs, and used on the mount's event loop. No function fails: a file that can't be opened is not kept.
class PinnedFiles {
 public:
  explicit PinnedFiles(MountFs& fs);

  PinSuspects& suspects() { return suspects_; }

  // Searches /proc for files that a bind mount or an O_PATH descriptor refers to, if a search is due, and opens them so
  // that they survive removal. Call it before this mount removes a name, and before another mount may remove one. Waits
  // for a second at most.
  Task<void> Refresh();
  // Calls Refresh, but only if the kernel has recently used a file on which the mount has no lease. The mount would not
  // be told before such a file is removed. Call it before another mount may remove a name from a directory.
  Task<void> RefreshUnleased();
  // Searches /proc for bind mounts and O_PATH descriptors, if a search is due. If one refers to `file`, waits until the
  // file has been opened, unless many opens are pending or they hang. Call it as the last step after the file's lease
  // was lost. Until it returns, the client claims that lease when it reconnects to a metaserver, so that nobody can
  // remove the file before it is open.
  Task<void> AwaitKept(InodeId file);
  // Schedules a search of all processes for bind mounts and O_PATH descriptors. Call it when the kernel has a file on
  // which the mount has no lease, because the mount would not be told before that file is removed.
  void SearchSoon();
  // Returns the saved target of a symbolic link that a bind mount or an O_PATH descriptor refers to, or null if none
  // was saved.
  const std::string* TargetOf(InodeId link) const;
  // Takes over a file that the mount's previous process had open with the handle `number`. Does nothing unless this
  // class opened that handle, for a bind mount or an O_PATH descriptor.
  void Inherit(InodeId file, uint64_t number);
  // Closes the handle that this class has opened for `file`, if any. Call it when no bind mount or O_PATH descriptor
  // refers to the file any more, as when the kernel has forgotten it.
  void Release(InodeId file);
  // Stops searching. The kept files stay open, and are released together with the mount's other handles.
  void Stop();
  Task<void> Join() { return tasks_.Join(); }  // call after Stop, and after the engine has stopped

 private:
  // Returns the FileHandle::number under which this class keeps `file` open. Other handles are numbered by the kernel's
  // request ids, which never get this high.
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
  Descriptor table_;           // /proc/self/mountinfo, polled to learn of changes of the mount table
  bool table_changed_ = true;  // the mount table has changed since the last search began
  PinSuspects suspects_;
  // Until this time, the kernel may have a cached name for a file on which the mount has no lease. Through that name, a
  // process could create a bind mount or O_PATH descriptor unnoticed. Cleared by a search of all processes that begins
  // after this time.
  std::optional<SteadyTime> unleased_until_;
  uint64_t wanted_ = 0, ended_ = 0;  // number of searches requested and finished; a search runs while they differ
  SteadyTime begun_at_{};
  bool stopped_ = false;
  // The inodes that are kept alive, each with its target if it is a symlink.
  std::unordered_map<InodeId, std::string> kept_;
  std::unordered_set<InodeId> opening_;
  bool opens_hang_ = false;  // Refresh has timed out on the opens in opening_, so don't wait for them again
  std::unique_ptr<EventLoop::Timer> planned_;
  SteadyTime planned_for_{};
  WaitList searched_;
  TaskGroup tasks_;
};

}  // namespace shoal::fuse

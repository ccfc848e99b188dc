// PinnedFiles: keeps open the files that the kernel holds without having opened them.
#pragma once

#include <cstdint>
#include <string>
#include <unordered_set>
#include <vector>

#include "common/base/event_loop.h"
#include "common/os/descriptor.h"
#include "fuse/mounting/file_pins.h"

namespace shoal::fuse {

class MountFs;

// A bind mount or an O_PATH descriptor must still open its file after the last name has gone, but the metaserver keeps
// only open files. Keeping all that the kernel has looked up would hold their space for as long as a mount is frozen.
// So before a file may lose a name, this class searches /proc for such pins, and opens their files.
//
// Searches get a hundredth of a processor, so one may be left out while names go in quick succession. A change of this
// process's own mount table is never missed.
//
// Owner: MountFs; on the mount's loop. No errors: a file that can't be opened is not kept.
class PinnedFiles {
 public:
  explicit PinnedFiles(MountFs& fs);

  // Comes before a name is removed here, and before another mount may remove one. Takes 0.1 s at most.
  Task<void> Refresh();
  // An earlier worker had the file open under this number. Does nothing unless that was for a pin.
  void Inherit(InodeId file, uint64_t number);
  // The kernel has forgotten the file, so nothing pins it.
  void Release(InodeId file);
  // The files are released with all others.
  void Stop();
  Task<void> Join() { return tasks_.Join(); }  // after Stop, and the engine's

 private:
  using Finder = std::vector<FilePin> (*)(const std::string& device);

  // Of the FileHandle. The kernel's requests never get so far.
  static uint64_t NumberOf(InodeId file) { return ~file.value; }
  bool IsDue();
  void BeginSearch();
  Task<void> Search();
  Task<void> KeepAll(Finder find, std::unordered_set<InodeId>* found);
  void PlanRecheck();

  MountFs& fs_;
  Descriptor table_;            // /proc/self/mountinfo
  bool table_changed_ = true;   // since the last search began
  SteadyTime affordable_at_{};  // when the searches so far are paid for
  bool searching_ = false, stopped_ = false;
  SteadyTime awaited_until_{};  // nobody waits longer for the search
  std::unordered_set<InodeId> kept_;
  std::unique_ptr<EventLoop::Timer> recheck_;
  WaitList searched_;
  TaskGroup tasks_;
};

}  // namespace shoal::fuse

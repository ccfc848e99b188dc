// ClosedFiles: sends the buffered writes of small closed files in groups, when no program waits for them.
#pragma once

#include <memory>
#include <optional>
#include <unordered_set>

#include "client/write/writer.h"

namespace shoal::client {

// Sends small closed files to the chunkservers in groups. A file is sent at once, unless a group is in flight; then it
// goes in the next group, with all files closed until then. A group's writes share packets, system calls and wake-ups
// on every hop of the replica chain, and its commits share them too. While programs close files faster than they are
// stored, as `tar` does, a group is also delayed briefly to fill up. A caller that needs a file sooner uses
// Writer::Settle.
//
// Owner: EngineImpl; lives on its loop. Errors are recorded in the state of each inode.
class ClosedFiles {
 public:
  ClosedFiles(Core& core, Writer& writer) : core_(core), writer_(writer), left_(core.loop) {}

  // Starts sending the file's buffered writes, now or with the next group of small files.
  void Push(const StatePtr& state);
  // Like Push, for a file that `process` has just closed. If that process has last saved a file by a rename, it will
  // probably rename this one too. So the replicas sync the writes as they get them, which saves the rename a round
  // trip.
  void PushClosed(const StatePtr& state, uint32_t process);
  void NoteSave(uint32_t process) { saver_ = process; }
  // Sends the file's buffered writes like Push, and waits until each write has been applied or has failed for good.
  Task<void> Settle(StatePtr state);

 private:
  // A group of files being sent. Shared by the tasks that send them.
  struct Group {
    Group(EventLoop& loop, size_t files) : left(files), over(loop) {}
    size_t left;
    OneShot<bool> over;
    std::unique_ptr<EventLoop::Timer> timeout;  // limits how long the next group waits for this one
  };
  Task<void> SendGroups();
  Task<void> Linger();
  Task<void> Send(StatePtr state, std::shared_ptr<Group> group);

  Core& core_;
  Writer& writer_;
  std::shared_ptr<Group> under_way_;
  std::unordered_set<StatePtr> waiting_;
  std::weak_ptr<InodeState> last_;
  std::optional<uint32_t> saver_;  // it has closed no written file since a rename of its own had to sync one
  // Rises when a small file is closed while the previous one is still being written out, and falls otherwise. Once it
  // reaches kStream, each group of files is delayed briefly so that more can join it.
  int overlaps_ = 0;
  int useless_ = 0;  // consecutive groups that were delayed and still got too few files
  bool lingering_ = false;
  WaitList left_;  // woken when the files in waiting_ start to be sent
};

}  // namespace shoal::client

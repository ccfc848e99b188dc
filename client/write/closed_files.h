// ClosedFiles: sends small files that programs have closed, and for which nobody waits, in groups.
#pragma once

#include <memory>
#include <unordered_set>

#include "client/write/writer.h"

namespace shoal::client {

// A file leaves at once, unless a group is under way; then it leaves with all others that are closed until that group
// is through. Their requests share packets, system calls and wake-ups on every hop of the chain, and so do their
// commits. While programs close files faster than they leave, as `tar` does, a group also waits until it is full.
// Whoever needs a file sooner pushes it as ever (Writer::Settle). Owner: EngineImpl; lives on its loop. Errors go to
// the inodes.
class ClosedFiles {
 public:
  ClosedFiles(Core& core, Writer& writer) : core_(core), writer_(writer), left_(core.loop) {}

  // Starts sending what is gathered, now or with the next group.
  void Push(const StatePtr& state);
  // The same, and waits until all that was written is applied or given up.
  Task<void> Settle(StatePtr state);

 private:
  // Files under way. Shared by their tasks.
  struct Group {
    Group(EventLoop& loop, size_t files) : left(files), over(loop) {}
    size_t left;
    OneShot<bool> over;
    std::unique_ptr<EventLoop::Timer> timeout;  // of those who wait for it
  };
  Task<void> SendGroups();
  Task<void> Linger();
  Task<void> Send(StatePtr state, std::shared_ptr<Group> group);

  Core& core_;
  Writer& writer_;
  std::shared_ptr<Group> under_way_;
  std::unordered_set<StatePtr> waiting_;
  std::weak_ptr<InodeState> last_;
  int overlaps_ = 0;  // files that were closed before the last one was stored, less those that were not
  int useless_ = 0;   // groups in a row that have waited in vain
  bool lingering_ = false;
  WaitList left_;  // woken when those have left
};

}  // namespace shoal::client

// AccessTimes: sends the access times of files that were read to the metaserver, following the relatime rule.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <unordered_map>
#include <utility>

#include "client/state/core.h"

namespace shoal::client {

// Updates access times in the background. A read updates a file's access time only if that time is a day old, or not
// later than the file's last change. Readers never wait: the updates are queued and sent in batches, with a pause of a
// second whenever the queue has emptied. They change neither the file's ctime nor its change counter.
//
// Owner: EngineImpl; runs on its event loop. Returns no errors: an update that the metaserver refuses is discarded.
class AccessTimes {
 public:
  explicit AccessTimes(Core& core) : core_(core), sent_(core.loop) {}

  // Configures this object for a mount. `sending` is called for each file just before its queued access time is sent. A
  // mount does not exit soon, so even its first batch is delayed by a second. And if the metaserver must invalidate
  // other clients' cached times, it does so before it sets the new ones, instead of afterwards.
  void UseForMount(std::function<void(InodeId)> sending) { sending_ = std::move(sending); }

  // Records a read through `handle`, and queues an update of the access time if one is due. Checks each handle at most
  // once a day. Does nothing in snapshots, with O_NOATIME, or while the file system is read-only.
  void NoteRead(Handle& handle);
  // Returns whether a read would update the access time because of its age: the time is over a day old, no update is
  // queued, and the file system is not read-only.
  bool IsDayOld(const Attr& attr) const;
  // Returns the inode's access time that is queued for sending, in nanoseconds, or null if there is none.
  const int64_t* Find(InodeId inode) const {
    const auto found = waiting_.find(inode);
    return found == waiting_.end() ? nullptr : &found->second;
  }
  void Forget(InodeId inode) { waiting_.erase(inode); }
  // Sends the access time of one inode immediately. `atime_ns` must come from Session::Clock.
  Task<void> Touch(InodeId inode, int64_t atime_ns);
  // Sends all queued access times, and waits up to a second for the answers.
  Task<void> Flush();
  void Stop() { timer_.reset(); }

 private:
  using Batch = std::span<const std::pair<InodeId, int64_t>>;
  Task<void> SendAll();
  Task<void> Send(Batch batch);

  Core& core_;
  std::function<void(InodeId)> sending_;
  std::unordered_map<InodeId, int64_t> waiting_;
  std::unique_ptr<EventLoop::Timer> timer_;  // starts the next batch
  bool busy_ = false;                        // SendAll is running
  SteadyTime next_batch_{};
  WaitList sent_;
};

}  // namespace shoal::client

// AccessTimes: tells the metaserver which files were read, by the rule of the mount option relatime.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <unordered_map>
#include <utility>

#include "client/state/core.h"

namespace shoal::client {

// A read counts if the file's access time is a day old, or not later than its last change. No reader waits for that:
// the times go in batches, a second apart. They change neither a file's ctime nor its change counter.
//
// Owner: EngineImpl; lives on its loop. No errors: a time that the metaserver refuses is dropped.
class AccessTimes {
 public:
  explicit AccessTimes(Core& core) : core_(core), sent_(core.loop) {}

  // A mount hears of each file before its time is sent. Its session lasts, so even its first batch waits a second, and
  // the metaserver sets the times only when other clients have dropped the old ones.
  void UseForMount(std::function<void(InodeId)> sending) { sending_ = std::move(sending); }

  // The caller reads through the handle. Does nothing in snapshots, with O_NOATIME, or if this client may not write.
  void NoteRead(Handle& handle);
  // Whether a read would count even if the file has not changed.
  bool IsDayOld(const Attr& attr) const;
  // The time that waits to be sent, or null.
  const int64_t* Find(InodeId inode) const {
    const auto found = waiting_.find(inode);
    return found == waiting_.end() ? nullptr : &found->second;
  }
  void Forget(InodeId inode) { waiting_.erase(inode); }
  // Sends one time at once. It is by Session::Clock.
  Task<void> Touch(InodeId inode, int64_t atime_ns);
  // Sends all that wait, and waits up to a second for the answers.
  Task<void> Flush();
  void Stop() { timer_.reset(); }

 private:
  using Batch = std::span<const std::pair<InodeId, int64_t>>;
  Task<void> SendAll();
  Task<void> Send(Batch batch);
  Task<void> SendSingly(InodeId inode, int64_t atime_ns);

  Core& core_;
  std::function<void(InodeId)> sending_;
  std::unordered_map<InodeId, int64_t> waiting_;
  std::unique_ptr<EventLoop::Timer> timer_;  // until the next batch
  bool busy_ = false;                        // SendAll is running
  SteadyTime next_batch_{};
  WaitList sent_;
};

}  // namespace shoal::client

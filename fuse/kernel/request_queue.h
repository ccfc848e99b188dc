// RequestQueue: waits until the mount has read the requests that the kernel has queued for it.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "common/base/event_loop.h"
#include "fuse/kernel/notifier.h"

namespace shoal::fuse {

// Before Linux 6.16, the writeback of a page ends as soon as a copy of it is queued (fuse_writepage_locked in Linux's
// fs/fuse/file.c). An invalidation of a file's pages can therefore finish while their WRITE requests are still in one
// of two kernel queues. This class waits for both to drain:
//
//  - The queue of /dev/fuse. The mount puts a marker at its end, by retrieving zero bytes of a file.
//  - The queue of background requests, such as writeback and readahead. The kernel holds those back only while
//    max_background others are unanswered, so the mount counts them.
//
// Owner: MountFs; on the mount's loop. No errors.
class RequestQueue {
 public:
  // The max_background that the mount asks the kernel for; an unprivileged mount gets less. With a low limit, requests
  // waiting for one file's lease could block the requests for other files, which another mount may be waiting for.
  static constexpr uint32_t kMaxBackground = 65'535;

  RequestQueue(EventLoop& loop, Notifier& notifier) : loop_(loop), notifier_(notifier), changed_(loop) {}

  // Count the requests that may be background ones, such as READ and WRITE: call Began when the mount has read a
  // request, and Ended when it has answered one.
  void Began(uint32_t opcode) { begun_ += MayBeBackground(opcode) ? 1 : 0; }
  void Ended(uint32_t opcode) { ended_ += MayBeBackground(opcode) ? 1 : 0; }
  // A request that the mount holds back counts as not yet read: call Hold for it, and pass the result to Dispatched.
  uint64_t Hold() { return *held_.insert(++last_held_).first; }
  void Dispatched(uint64_t held);
  // Records that the mount has read the FUSE_NOTIFY_REPLY with this number, which Drain uses as a marker in the queue.
  void MarkerCame(uint64_t number);

  // Waits until the mount has read all requests that were queued before the call. `node` is any inode that the kernel
  // knows, and `device` is the file system's device number. Returns false if the background queue stayed full for all
  // of `timeout`.
  Task<bool> Drain(uint64_t node, std::string device, Duration timeout);
  bool IsDraining() const { return draining_ > 0; }
  // Makes Drain return. Call it when no more requests will be read.
  void Stop();

 private:
  static bool MayBeBackground(uint32_t opcode);
  Task<void> PassMarker(uint64_t node);

  EventLoop& loop_;
  Notifier& notifier_;
  uint64_t begun_ = 0, ended_ = 0;
  uint64_t sent_ = 0, came_ = 0;  // numbers of the last marker sent and the last marker received
  std::set<uint64_t> held_;
  uint64_t last_held_ = 0;
  int draining_ = 0;
  bool stopped_ = false;
  WaitList changed_;
};

}  // namespace shoal::fuse

// RequestQueue: waits until the mount has read the requests that the kernel has queued for it.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/event_loop.h"
#include "fuse/kernel/notifier.h"

namespace shoal::fuse {

// Before Linux 6.16, the writeback of a page ends as soon as a copy of it is queued (fuse_writepage_locked in Linux's
// fs/fuse/file.c). A drop of the file's pages can then end while their WRITE requests are still in one of two queues:
//
//  - The queue of /dev/fuse. The mount puts a marker at its end, by asking the kernel for no bytes of a file.
//  - The queue of background requests, such as writeback and readahead. The kernel keeps those back only while
//    max_background others are unanswered, so the mount counts them.
//
// Owner: MountFs; on the mount's loop. No errors.
class RequestQueue {
 public:
  // What the mount asks for. Requests that wait for one file's lease must not keep those of other files from coming,
  // since another mount may be waiting for these. The kernel gives an ordinary user less.
  static constexpr uint32_t kMaxBackground = 65'535;

  RequestQueue(EventLoop& loop, Notifier& notifier) : loop_(loop), notifier_(notifier), changed_(loop) {}

  // The mount has read a request, or has answered one.
  void Began(uint32_t opcode) { begun_ += MayBeBackground(opcode) ? 1 : 0; }
  void Ended(uint32_t opcode) { ended_ += MayBeBackground(opcode) ? 1 : 0; }
  // The mount has read a FUSE_NOTIFY_REPLY with this number.
  void MarkerCame(uint64_t number);

  // Ends when the mount has read all requests that were queued before the call. `node`: any that the kernel knows.
  // `device`: the file system's. False: the queue was full for all of `timeout`.
  Task<bool> Drain(uint64_t node, std::string device, Duration timeout);
  bool IsDraining() const { return draining_ > 0; }
  // No more requests will be read, so Drain ends.
  void Stop();

 private:
  static bool MayBeBackground(uint32_t opcode);
  Task<void> PassMarker(uint64_t node);

  EventLoop& loop_;
  Notifier& notifier_;
  uint64_t begun_ = 0, ended_ = 0;
  uint64_t sent_ = 0, came_ = 0;  // the numbers of the last markers
  int draining_ = 0;
  bool stopped_ = false;
  WaitList changed_;
};

}  // namespace shoal::fuse

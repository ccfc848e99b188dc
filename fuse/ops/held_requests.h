// HeldRequests: holds a request back until the mount knows its caller.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <unordered_map>

#include "fuse/fs/call.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {

// Handlers need their caller's process and groups at once, but the event loop must not read them from /proc. So a
// request of a thread that CredCache does not know waits here, while the mount serves other threads. Each thread's
// requests keep their order. A change also waits until FormerHolders has admitted its caller, if a lock is lost.
//
// Owner: FuseSession; runs on the mount's event loop. Reports no errors.
class HeldRequests {
 public:
  // `handle` runs the handler of the request in MountFs::wire, or fails the request if it is given an errno value.
  HeldRequests(MountFs& fs, std::function<void(int refusal)> handle) : fs_(fs), handle_(std::move(handle)) {}

  // Sets the caller of the request in MountFs::wire, and handles the request, now or later.
  void Admit();

 private:
  struct Held {
    RawRequest request;
    CredCache::Need need;
    uint64_t number;  // from RequestQueue::Hold
  };
  CredCache::Need NeedOf(uint32_t opcode) const;
  static Op Serve(MountFs& fs, HeldRequests* self, uint32_t thread);

  MountFs& fs_;
  std::function<void(int refusal)> handle_;
  std::unordered_map<uint32_t, std::deque<Held>> held_;  // by thread
};

}  // namespace shoal::fuse

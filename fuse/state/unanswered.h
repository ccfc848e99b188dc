// Unanswered: saves the FUSE requests in progress for the next worker process, on kernels that can't resend them
// (before Linux 6.9).
#pragma once

#include <string>
#include <unordered_map>
#include <vector>

#include "fuse/state/ledger.h"

namespace shoal::fuse {

// Keeps unanswered FUSE requests in the ledger, the shared memory that survives a crash of this process. The kernel
// copies the start of each request straight there, so a crash at any moment loses none. The saved start is the whole
// request, except for large writes and extended attributes. Owner: MountFs; on the mount's loop.
class Unanswered {
 public:
  explicit Unanswered(Ledger& ledger) : ledger_(ledger) {}

  void Enable() { enabled_ = true; }
  bool enabled() const { return enabled_; }

  // Returns a record in shared memory for the kernel to copy the next request into, with its pages faulted in. The
  // record is empty unless Enable was called.
  Record NewLanding();
  // Keeps the request that ReadRequest (fuse/kernel/request_reader.h) has read into `landing`, until it is answered.
  void Keep(Record landing);
  void Answered(uint64_t unique) { requests_.erase(unique); }

  // Returns the FUSE requests that earlier worker processes saved and the kernel still waits for, oldest first. A large
  // request may be truncated; its header still states the full length.
  std::vector<std::string> Inherit(int fuse);

 private:
  Ledger& ledger_;
  bool enabled_ = false;
  std::unordered_map<uint64_t, Record> requests_;
};

}  // namespace shoal::fuse

// Unanswered: the requests under way, for kernels that can't send them again (before Linux 6.9).
#pragma once

#include <string>
#include <unordered_map>
#include <vector>

#include "fuse/state/ledger.h"

namespace shoal::fuse {

// The kernel copies the start of each request straight into the ledger, so at no moment does only the worker know of
// one. That is all of it, but for large writes and extended attributes. Owner: MountFs; on the mount's loop.
class Unanswered {
 public:
  explicit Unanswered(Ledger& ledger) : ledger_(ledger) {}

  void Enable() { enabled_ = true; }
  bool enabled() const { return enabled_; }

  // For the next request, with all its pages touched; nothing unless enabled.
  Record NewLanding();
  // After ReadRequest (fuse/kernel/request_reader.h).
  void Keep(Record landing);
  void Answered(uint64_t unique) { requests_.erase(unique); }

  // Those of earlier workers for which the kernel still waits, oldest first. Their headers tell the full length.
  std::vector<std::string> Inherit(int fuse);

 private:
  Ledger& ledger_;
  bool enabled_ = false;
  std::unordered_map<uint64_t, Record> requests_;
};

}  // namespace shoal::fuse

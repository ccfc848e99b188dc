// Lookups: keeps a client from disowning a file at the moment when a lookup finds it.
#pragma once

#include <array>
#include <cstdint>
#include <unordered_map>

#include "common/base/ids.h"

namespace shoal::client {

// The metaserver keeps a removed file until each mount that was told of it has *disowned* it, by saying that its kernel
// does not know it (metaserver/sessions/known_files.h). Such a report may cross the answer to a lookup, which then has
// to be repeated. And no report may be made while an answer is on its way to the kernel. Owner: Core; used on the
// engine's event loop.
class Lookups {
 public:
  // Counts the file as known to the kernel while it lives. It must not outlive the Lookups.
  class Found {
   public:
    Found(Lookups& lookups, InodeId file) : counts_(lookups.found_), file_(file) { ++counts_[file]; }
    ~Found() {
      if (--counts_.at(file_) == 0) counts_.erase(file_);
    }
    Found(const Found&) = delete;
    Found& operator=(const Found&) = delete;

   private:
    std::unordered_map<InodeId, int>& counts_;
    InodeId file_;
  };

  // Records that the file is being disowned. Returns false instead if a lookup has just found it.
  bool Disown(InodeId file) {
    if (found_.contains(file)) return false;
    disowned_[file.value % disowned_.size()] = ++clock_;
    return true;
  }
  uint64_t Now() const { return clock_; }
  // Returns whether the file may have been disowned after `since`, a value of Now().
  bool MayBeDisowned(InodeId file, uint64_t since) const { return disowned_[file.value % disowned_.size()] > since; }

 private:
  std::unordered_map<InodeId, int> found_;
  uint64_t clock_ = 0;
  std::array<uint64_t, 16381> disowned_{};  // Now() after the last report, by inode modulo the size
};

}  // namespace shoal::client

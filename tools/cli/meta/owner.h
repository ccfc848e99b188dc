// Whose files a metaserver's state is when root has worked on it.
#pragma once

#include <sys/types.h>

#include <string>

namespace shoal::cli {

// Takes note of who owns `dir`, or the nearest directory above that is there, and gives everything in it to them in the
// end: a server that runs as a user of its own could not open what root has written. If that is root and `dir` is new
// or empty, the owner is `shoal`, the user of the packages. Does nothing for other users. On a command's stack.
class KeepOwner {
 public:
  explicit KeepOwner(const std::string& dir);
  ~KeepOwner();
  KeepOwner(const KeepOwner&) = delete;
  KeepOwner& operator=(const KeepOwner&) = delete;

 private:
  std::string top_;  // `dir`, or the highest directory that is made for it
  uid_t uid_ = 0;
  gid_t gid_ = 0;
};

}  // namespace shoal::cli

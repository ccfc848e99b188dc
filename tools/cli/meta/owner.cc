#include "tools/cli/meta/owner.h"

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <utility>

namespace shoal::cli {

namespace fs = std::filesystem;

namespace {

// So a directory that holds other things of root's never changes hands.
bool HasNothing(const std::string& dir) {
  std::error_code missing;
  return std::ranges::all_of(fs::directory_iterator(dir, missing),
                             [](const fs::directory_entry& entry) { return entry.path().filename() == "lost+found"; });
}

}  // namespace

KeepOwner::KeepOwner(const std::string& dir) : top_(dir) {
  struct stat st {};
  fs::path at = dir;
  while (stat(at.c_str(), &st) != 0 && at.has_relative_path()) top_ = std::exchange(at, at.parent_path());
  uid_ = st.st_uid;
  gid_ = st.st_gid;
  const passwd* packaged = uid_ == 0 && HasNothing(dir) ? getpwnam("shoal") : nullptr;
  if (packaged == nullptr) return;
  uid_ = packaged->pw_uid;
  gid_ = packaged->pw_gid;
}

KeepOwner::~KeepOwner() {
  if (geteuid() != 0 || uid_ == 0) return;
  std::error_code error;
  bool all = lchown(top_.c_str(), uid_, gid_) == 0;
  for (fs::recursive_directory_iterator it(top_, error), end; !error && it != end; it.increment(error)) {
    all = lchown(it->path().c_str(), uid_, gid_) == 0 && all;
  }
  static_cast<void>(all);  // the metaserver names what it can't open, and what to do
}

}  // namespace shoal::cli

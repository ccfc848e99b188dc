// TroubledNames: finds and caches the paths of a few unreadable files, so that health reports need not wait for the
// lookup.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>

#include "metaserver/survey/loss_scan.h"

namespace shoal::meta {

// Finds a file's path in the background. Searches the parent directory recorded in the inode, or all directories if
// that fails. Namespace thread; owner: Census.
class TroubledNames : ChunkContext {
 public:
  // `on_found` is called after each search.
  TroubledNames(const ChunkContext& context, std::function<void()> on_found)
      : ChunkContext(context), on_found_(std::move(on_found)) {}
  // Returns the file's path without the leading slash, or a label if it is only in the trash or a snapshot. If the path
  // is not known yet, returns "" and searches for it in the background.
  std::string Of(const ChunkUser& file);

 private:
  Task<void> FindNames();
  Task<Result<std::map<uint64_t, std::pair<uint64_t, std::string>>>> FindEntries(std::set<uint64_t> inodes);

  const std::function<void()> on_found_;
  std::map<uint64_t, std::string> names_;  // path by inode number; "" if not found yet
  bool finding_ = false;
  bool new_names_ = false;  // names_ has inodes whose paths have not been searched for yet
  SteadyTime next_find_{};
};

}  // namespace shoal::meta

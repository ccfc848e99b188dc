// TroubledNames: the paths of a few files that can't be read, for reports that must not wait for them.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>

#include "metaserver/survey/loss_scan.h"

namespace shoal::meta {

// Looks through a file's directory in the background, or through all directories if the file does not know its own.
// Namespace thread; owner: Census.
class TroubledNames : ChunkContext {
 public:
  // `on_found` is called after each search.
  TroubledNames(const ChunkContext& context, std::function<void()> on_found)
      : ChunkContext(context), on_found_(std::move(on_found)) {}
  // Without the first slash. Empty: not found yet.
  std::string Of(const ChunkUser& file);

 private:
  Task<void> FindNames();
  Task<Result<std::map<uint64_t, std::pair<uint64_t, std::string>>>> FindEntries(std::set<uint64_t> inodes);

  const std::function<void()> on_found_;
  std::map<uint64_t, std::string> names_;  // by inode; "": not found yet
  bool finding_ = false;
  bool new_names_ = false;  // some of names_ were never searched for
  SteadyTime next_find_{};
};

}  // namespace shoal::meta

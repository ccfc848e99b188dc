#include "metaserver/survey/troubled_names.h"

#include "metaserver/db/scans.h"
#include "metaserver/events/paths.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

constexpr Duration kFindEvery = 60s;

}  // namespace

std::string TroubledNames::Of(const ChunkUser& file) {
  if (file.keeper != ChunkUser::Keeper::kName) return file.Label();
  const uint64_t inode = file.inode;
  auto known = names_.find(inode);
  if (known != names_.end() && !known->second.empty()) return known->second;
  if (known == names_.end()) {
    if (names_.size() >= 4 * Losses::kNamed) names_.clear();
    names_.emplace(inode, "");
    new_names_ = true;
  }
  auto now = std::chrono::steady_clock::now();
  if (!finding_ && !background_.stopping() && (new_names_ || now >= next_find_)) {
    finding_ = true;
    new_names_ = false;
    next_find_ = now + kFindEvery;
    background_.Spawn(FindNames());
  }
  return {};
}

// Scans all directories for `inodes`. Returns the parent directory and the name of each inode that it finds.
Task<Result<std::map<uint64_t, std::pair<uint64_t, std::string>>>> TroubledNames::FindEntries(
    std::set<uint64_t> inodes) {
  std::map<uint64_t, std::pair<uint64_t, std::string>> found;
  auto note = [&](InodeId parent, const pb::DentryRecord& entry) {
    if (inodes.contains(entry.inode())) found.try_emplace(entry.inode(), parent.value, entry.name());
  };
  Pages pages = SearchNames(store_, KeyKind::kDentry, note);
  while (pages.more() && found.size() < inodes.size()) {
    if (background_.stopping()) co_return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
    CO_TRY(co_await pages.Next());
  }
  co_return found;
}

Task<void> TroubledNames::FindNames() {
  std::vector<InodeId> files;
  for (const auto& [inode, name] : names_) {
    if (name.empty()) files.emplace_back(inode);
  }
  const Result<std::vector<std::string>> paths = co_await PathsOfFiles(driver_, store_, files);
  std::set<uint64_t> inodes;
  for (size_t i = 0; i < files.size(); ++i) {
    if (paths && !(*paths)[i].empty()) names_[files[i].value] = (*paths)[i].substr(1);
    else inodes.insert(files[i].value);
  }
  auto found = co_await FindEntries(std::move(inodes));
  if (found) {
    for (const auto& [inode, place] : *found) {
      Result<std::string> path = co_await PathOfDirectory(driver_, store_, InodeId(place.first));
      if (path) names_[inode] = path->empty() ? place.second : *path + "/" + place.second;
    }
  }
  finding_ = false;
  on_found_();
}

}  // namespace shoal::meta

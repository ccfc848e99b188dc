#include "client/cache/listings.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "common/base/limits.h"

namespace shoal::client {
namespace {
constexpr size_t kMaxRemembered = 250'000;  // above this many entries (some 20 MB), all listings are forgotten
constexpr size_t kDirectoryWeight = 4;      // memory overhead of each added page, counted in entries
// Listings::After visits at most this many entries per file requested. That ends a walk through directories without
// files, or through a cycle.
constexpr size_t kStepsPerFile = 8;
}  // namespace

void Listings::Add(InodeId directory, uint64_t cookie, const DirPage& page) {
  if (added_ > kMaxRemembered) *this = Listings();
  added_ += kDirectoryWeight + page.entries.size();
  Directory& known = directories_[directory];
  if (cookie == 0) known = Directory();
  // Ignore a page that does not continue the last one, as when several programs list the directory at once.
  if (cookie != known.last_cookie) return;
  unindexed_.push_back(directory);
  for (const DirEntry& entry : page.entries) {
    if (known.entries.size() % kLocatedAtOnce == 0) known.batches.push_back({.cookie = cookie});
    known.entries.push_back({entry.inode, entry.type, !entry.attr.inode});
    known.last_cookie = cookie = entry.cookie;
  }
}

const Listings::Position* Listings::PositionOf(InodeId inode) {
  for (const InodeId directory : std::exchange(unindexed_, {})) {
    Directory& known = directories_.at(directory);
    for (; known.indexed < known.entries.size(); ++known.indexed)
      positions_[known.entries[known.indexed].inode] = {directory, known.indexed};
  }
  const auto found = positions_.find(inode);
  if (found == positions_.end()) return nullptr;
  // Check the position: the directory may have been listed again since, without this inode.
  const std::vector<Entry>& entries = directories_.at(found->second.directory).entries;
  return found->second.index < entries.size() && entries[found->second.index].inode == inode ? &found->second : nullptr;
}

Listings::Place Listings::Find(InodeId file) {
  const Position* at = PositionOf(file);
  if (!at) return {};
  Directory& known = directories_.at(at->directory);
  const size_t batch = at->index / kLocatedAtOnce, first = batch * kLocatedAtOnce;
  const std::span<const Entry> rest = std::span<const Entry>(known.entries).subspan(first);
  return {at->directory, &known.entries[at->index], &known.batches[batch],
          rest.first(std::min<size_t>(rest.size(), kLocatedAtOnce))};
}

std::vector<InodeId> Listings::After(InodeId file, size_t count) {
  std::vector<InodeId> files;
  const Position* start = PositionOf(file);
  if (!start) return files;
  Position at{start->directory, start->index + 1};
  for (size_t steps = 0; files.size() < count && steps < count * kStepsPerFile; ++steps) {
    const std::vector<Entry>& entries = directories_.at(at.directory).entries;
    if (at.index == entries.size()) {
      const Position* above = PositionOf(at.directory);
      if (!above) break;
      at = {above->directory, above->index + 1};
      continue;
    }
    const Entry& entry = entries[at.index++];
    if (S_ISREG(entry.type)) files.push_back(entry.inode);
    else if (directories_.contains(entry.inode)) at = {entry.inode, 0};
  }
  return files;
}

}  // namespace shoal::client

#include "chunkserver/disk/unwritten.h"

#include <algorithm>

namespace shoal {

std::optional<Unwritten::Name> Unwritten::Add(Name name, uint64_t bytes, size_t ranges) {
  bytes = std::max<uint64_t>(bytes, std::max<size_t>(ranges, 1) * kLeastPerRange);
  const MutexLock lock(mutex_);
  auto entry = std::ranges::find(entries_, name, &Entry::name);
  if (entry == entries_.end()) entry = entries_.insert(entry, {name});
  entry->bytes += bytes;
  bytes_ += bytes;
  if (entry->bytes < kPerReplica) {
    if (bytes_ <= kPerDisk) return std::nullopt;
    entry = entries_.begin();
  }
  name = entry->name;
  bytes_ -= entry->bytes;
  entries_.erase(entry);
  return name;
}

}  // namespace shoal

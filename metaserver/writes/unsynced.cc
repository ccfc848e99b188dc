#include "metaserver/writes/unsynced.h"

namespace shoal::meta {

const std::set<uint64_t>* UnsyncedIndex::Find(InodeId id) const {
  auto it = inodes_.find(id);
  if (it == inodes_.end() || it->second.loading) return nullptr;
  return &it->second.indices;
}

void UnsyncedIndex::Marked(InodeId id, uint64_t index, bool fresh) {
  auto it = inodes_.find(id);
  if (it == inodes_.end()) {
    if (!fresh) return;
    if (inodes_.size() >= kMaxInodes) std::erase_if(inodes_, [](const auto& e) { return e.second.loading == 0; });
    it = inodes_.emplace(id, Entry{}).first;
  }
  it->second.indices.insert(index);
}

void UnsyncedIndex::Cleared(InodeId id, uint64_t index) {
  auto it = inodes_.find(id);
  if (it != inodes_.end() && !it->second.loading) it->second.indices.erase(index);
}

void UnsyncedIndex::BeginLoad(InodeId id) { inodes_[id].loading++; }

void UnsyncedIndex::EndLoad(InodeId id, bool ok) {
  auto it = inodes_.find(id);
  if (it == inodes_.end()) return;
  if (--it->second.loading == 0 && !ok) inodes_.erase(it);
}

}  // namespace shoal::meta

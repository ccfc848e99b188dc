#include "chunkserver/disk/replica_index.h"

#include <algorithm>

#include "common/base/test_cap.h"

namespace shoal {
namespace {

const size_t kLeafEntries = TestCap<size_t>(256, 2);
const size_t kCursorEntries = TestCap<size_t>(512, 2);

auto PlaceInLeaf(auto& entries, const ReplicaIndex::Name& name) {
  return std::ranges::lower_bound(entries, name, {}, &IndexEntry::name);
}

}  // namespace

// Returns the index of the leaf where `name` belongs, or 0 if it sorts before all leaves. Requires at least one leaf.
size_t ReplicaIndex::LeafOf(const Name& name) const {
  const auto behind = std::ranges::upper_bound(leaves_, name, {}, &Leaf::first);
  return behind == leaves_.begin() ? 0 : static_cast<size_t>(behind - leaves_.begin()) - 1;
}

const IndexEntry* ReplicaIndex::Lookup(const Name& name) const {
  if (leaves_.empty()) return nullptr;
  const std::vector<IndexEntry>& entries = leaves_[LeafOf(name)].entries;
  const auto found = PlaceInLeaf(entries, name);
  return found != entries.end() && found->name() == name ? &*found : nullptr;
}

std::optional<IndexEntry> ReplicaIndex::Find(const Name& name) const {
  const MutexLock lock(mutex_);
  const IndexEntry* entry = Lookup(name);
  return entry ? std::optional(*entry) : std::nullopt;
}

bool ReplicaIndex::Has(const Name& name) const {
  const MutexLock lock(mutex_);
  const IndexEntry* entry = Lookup(name);
  return entry && entry->listed;
}

template <typename F>
void ReplicaIndex::VisitFrom(const Name& from, F goes_on) const {
  const MutexLock lock(mutex_);
  for (size_t leaf = leaves_.empty() ? 0 : LeafOf(from); leaf < leaves_.size(); ++leaf) {
    const std::vector<IndexEntry>& entries = leaves_[leaf].entries;
    for (auto entry = PlaceInLeaf(entries, from); entry != entries.end(); ++entry) {
      if (entry->listed && !goes_on(*entry)) return;
    }
  }
}

std::vector<IndexEntry> ReplicaIndex::From(const Name& from, size_t max) const {
  std::vector<IndexEntry> found;
  VisitFrom(from, [&](const IndexEntry& entry) {
    if (found.size() < max) found.push_back(entry);
    return found.size() < max;
  });
  return found;
}

std::vector<IndexEntry> ReplicaIndex::OfChunk(ChunkId chunk) const {
  std::vector<IndexEntry> found;
  VisitFrom({chunk, InstanceId()}, [&](const IndexEntry& entry) {
    if (entry.chunk == chunk) found.push_back(entry);
    return entry.chunk == chunk;
  });
  return found;
}

ReplicaIndex::Name ReplicaIndex::Sample(uint64_t random) const {
  const MutexLock lock(mutex_);
  if (leaves_.empty()) return {};
  const std::vector<IndexEntry>& entries = leaves_[random % leaves_.size()].entries;
  return entries[random / leaves_.size() % entries.size()].name();
}

// Inserts, updates or erases `entry`. `old` is Lookup's result for the same name. Requires mutex_.
void ReplicaIndex::Store(const IndexEntry* old, const IndexEntry& entry) {
  const bool stays = entry.listed || entry.packed;
  if (old && stays) *const_cast<IndexEntry*>(old) = entry;
  if (old && !stays) Erase(entry.name());
  if (!old && stays) Insert(entry);
}

void ReplicaIndex::Insert(const IndexEntry& entry) {
  if (leaves_.empty()) return leaves_.push_back({entry.name(), {entry}});
  const auto leaf = leaves_.begin() + static_cast<ptrdiff_t>(LeafOf(entry.name()));
  leaf->first = std::min(leaf->first, entry.name());
  std::vector<IndexEntry>& entries = leaf->entries;
  if (entries.size() == entries.capacity()) entries.reserve(entries.size() + entries.size() / 8 + 1);
  entries.insert(PlaceInLeaf(entries, entry.name()), entry);
  if (entries.size() <= kLeafEntries) return;
  const auto middle = entries.begin() + static_cast<ptrdiff_t>(entries.size() / 2);
  Leaf upper{middle->name(), std::vector(middle, entries.end())};
  entries = std::vector(entries.begin(), middle);
  leaves_.insert(leaf + 1, std::move(upper));
}

void ReplicaIndex::Erase(const Name& name) {
  const auto leaf = leaves_.begin() + static_cast<ptrdiff_t>(LeafOf(name));
  std::vector<IndexEntry>& entries = leaf->entries;
  entries.erase(PlaceInLeaf(entries, name));
  if (entries.empty()) {
    leaves_.erase(leaf);
  } else if (entries.capacity() > entries.size() + entries.size() / 4 + 1) {
    entries = std::vector(entries.begin(), entries.end());  // shrink_to_fit does nothing without exceptions
  }
}

ReplicaIndex::Cursor::Cursor(const ReplicaIndex& index, const Name& from, size_t page)
    : index_(&index), page_size_(std::clamp<size_t>(page, 1, kCursorEntries)), page_(index.From(from, page_size_)) {}

void ReplicaIndex::Cursor::Next() {
  if (++at_ < page_size_) return;
  const Name last = page_.back().name();
  page_ = index_->From(last, page_size_ + 1);
  at_ = 0;
  if (!page_.empty() && page_.front().name() == last) page_.erase(page_.begin());
  if (page_.size() > page_size_) page_.pop_back();
}

}  // namespace shoal

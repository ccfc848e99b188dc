// UnsyncedIndex: which chunks an fsync has to look at.
#pragma once

#include <set>
#include <unordered_map>

#include "common/base/ids.h"

namespace shoal::meta {

// Which chunks of an inode may have bytes that are not on every disk, by index, as far as this metaserver knows. An
// inode that has an entry is known completely; others have to be looked up in their chunk records first. A cache:
// nothing in it is the truth. Namespace thread; owner: DataOps.
class UnsyncedIndex {
 public:
  // The chunks known, or null: look them up between BeginLoad and EndLoad.
  const std::set<uint64_t>* Find(InodeId id) const;
  // Notes a mark that was set. `fresh`: the inode was made in this operation.
  void Marked(InodeId id, uint64_t index, bool fresh);
  void Cleared(InodeId id, uint64_t index);
  void BeginLoad(InodeId id);
  void EndLoad(InodeId id, bool ok);
  void Forget(InodeId id) { inodes_.erase(id); }

 private:
  struct Entry {
    std::set<uint64_t> indices;
    int loading = 0;
  };
  static constexpr size_t kMaxInodes = 200000;
  std::unordered_map<InodeId, Entry> inodes_;
};

}  // namespace shoal::meta

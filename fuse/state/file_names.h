// FileNames: the names under which the kernel may hold each file.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <unordered_map>

#include "common/base/ids.h"
#include "fuse/state/ledger.h"

namespace shoal::fuse {

// A name in a directory, which is given by its FUSE node id.
struct NodeName {
  uint64_t directory = 0;
  std::string name;

  bool operator==(const NodeName&) const = default;
};

// Records what the kernel was last told about the names of non-directories. Unlike in CachedNames, a name stays after
// it has timed out, because the kernel keeps its dentry, and with it the inode. Owner: KernelNames; runs on the mount's
// event loop. Reports no errors.
class FileNames {
 public:
  explicit FileNames(Ledger& ledger) : ledger_(ledger) {}
  // Loads the names that the mount's previous worker process has saved.
  void Inherit();

  // Records that `name` leads to `file`. No id means that it leads to nothing, or to a directory.
  void Set(NodeName name, InodeId file);
  InodeId FileAt(const NodeName& name) const;
  std::optional<NodeName> AnyOf(InodeId file) const;
  // Removes all names of a file that the kernel has forgotten.
  void Forget(InodeId file);

 private:
  struct Hash {
    size_t operator()(const NodeName& key) const { return std::hash<std::string>()(key.name) * 31 + key.directory; }
  };
  struct Saved {
    uint64_t directory, file;
  };
  // The names of one file form a list, so that a file with many links costs no more for each of them.
  struct Link;
  using Entry = std::pair<const NodeName, Link>;
  struct Link {
    InodeId file;
    Record record;
    Entry *previous = nullptr, *next = nullptr;
  };
  void Add(NodeName name, InodeId file, Record record);
  void Erase(const NodeName& name);

  Ledger& ledger_;
  std::unordered_map<NodeName, Link, Hash> links_;
  std::unordered_map<InodeId, Entry*> first_;
};

}  // namespace shoal::fuse

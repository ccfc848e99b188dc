// A walk through all that is below a directory.
#pragma once

#include <cstdint>

#include "tools/cli/files/tree.h"

namespace shoal::cli {

// What a command does on its way. `above`: the node's directory; null at the top, whose depth is 0.
class TreeVisitor {
 public:
  virtual ~TreeVisitor() = default;
  // False: what is in it, if it is a directory, is not wanted.
  virtual bool Enter(const Node* above, const Node& node, uint64_t depth) = 0;
  // For each Enter, after all that is below the node.
  virtual void Leave(const Node* above, const Node& node, uint64_t depth) = 0;
  virtual void CannotList(const Node& directory, const Error& error) = 0;
};

// Depth first, by name; no link is followed. It keeps the listings on the way to where it is, and does not recurse: a
// tree may be deeper than any stack.
void WalkTree(FileTree& tree, const Node& top, TreeVisitor& visitor);

}  // namespace shoal::cli

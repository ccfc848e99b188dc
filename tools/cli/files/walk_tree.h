// A depth-first walk of a directory tree.
#pragma once

#include <cstdint>

#include "tools/cli/files/tree.h"

namespace shoal::cli {

// The callbacks of WalkTree. `above` is the node's parent directory, or null for the top node, whose depth is 0.
class TreeVisitor {
 public:
  virtual ~TreeVisitor() = default;
  // Called for each node before its children. Return false to skip a directory's contents.
  virtual bool Enter(const Node* above, const Node& node, uint64_t depth) = 0;
  // Called once for each Enter, after all of the node's children.
  virtual void Leave(const Node* above, const Node& node, uint64_t depth) = 0;
  virtual void CannotList(const Node& directory, const Error& error) = 0;
};

// Walks `top` depth first, in name order, without following symbolic links. Keeps the listings of the current node's
// ancestors in memory. Does not recurse, since a tree may be too deep for the stack.
void WalkTree(FileTree& tree, const Node& top, TreeVisitor& visitor);

}  // namespace shoal::cli
